# Restores etcd's lines from what sources.sh sends, and passes them to `read_entry`, the newest first. It also prints
# which periods are missing. In all awk files, the parameters after a wide space are local variables.

BEGIN {
    JOURNAL_LINE_BYTES = 49152
    MAX_LINE_BYTES = 65536
    # Concurrent requests are not logged in the exact order of their times.
    DISORDER_SECONDS = 2
    since += 0
    oldest = latest += 0
}

substr($0, 1, 1) == "\036" { follow_mark(); next }
format == "journal" { unwrap($0); next }
{ block[++block_lines] = $0 }

END {
    add_unfinished_work()
    print_parts_from(0)
    if (is_gap_open) print_gap("rotated", since, oldest)
    else if (stop_reason != "") print_gap(stop_reason, since, oldest)
    if (skipped_before > since) printf "skipped\t%.3f\n", skipped_before
    if (unknown_lines && !known_lines) note("format")
    if (suppressed) printf "suppressed\t%.0f\t%.3f\n", suppressed, suppressed_at
    print "end\t" (known_lines || stop_reason == "" ? "read" : "nothing")
}

function follow_mark() {
    check_limits()
    if ($2 == "file") {
        format = $3
        is_file_end = 1
    } else if ($2 == "block") read_block($3 == 0)
    else if ($2 == "tail") read_tail($3, $4)
    else if ($2 == "note") note($3)
    else {
        release_held()
        read_skipped()
        if ($2 == "older") stop("")
        if ($2 == "end") stop(is_first_start || oldest <= since ? "" : "begins")
        if ($2 == "begins" && known_lines && epoch($3) && epoch($3) <= since) stop("")
        if ($2 == "container") {
            if ($3 == "rotated" && !has_start) is_gap_open = 1
            has_start = 0
        }
    }
    block_lines = 0
}

# A block's first line continues the last line of the block that follows. The end of a file may be half written.
function read_block(is_file_start,    i) {
    block[block_lines] = is_file_end ? "" : clipped(block[block_lines] carried)
    if (block_lines > 1) is_file_end = 0
    for (i = block_lines; i > 1; i--) unwrap(block[i])
    carried = block[1]
    if (is_file_start) unwrap(carried)
    split("", block)
}

function read_tail(max_lines, max_bytes,    i, bytes, is_cut) {
    for (i = 1; i <= block_lines; i++) bytes += length(block[i]) + 1
    is_cut = block_lines > max_lines + 0 || bytes > max_bytes + 0
    read_block(!is_cut)
    release_held()
    if (is_cut) stop("driver")
}

# A request can have megabytes. The figures are before and after it.
function clipped(text) {
    if (length(text) <= MAX_LINE_BYTES) return text
    return substr(text, 1, MAX_LINE_BYTES / 2) " " substr(text, length(text) - 1000)
}

function unwrap(line,    space) {
    if (line == "") return
    if (++line_count % 512 == 0) check_limits()
    if (format == "plain") return read_entry(line, "")
    if (format == "docker") return unwrap_docker(line)
    space = index(line, " ")
    if (space < 20) return
    if (format == "cri") hold(substr(line, space + 10), substr(line, 1, space - 1), substr(line, space + 8, 1) == "P")
    else if (format == "journal") unwrap_journal(line, substr(line, 1, space - 1))
    else hold(substr(line, space + 1), substr(line, 1, space - 1), 0)
}

function unwrap_docker(line,    text, is_whole) {
    text = substr(line, 9, index(line, "\",\"stream\":\"") - 9)
    gsub(/\\\\/, "\003", text)
    is_whole = substr(text, length(text) - 1) == "\\n"
    if (is_whole) text = substr(text, 1, length(text) - 2)
    gsub(/\\"/, "\"", text)
    if (index(text, "\\")) {
        gsub(/\\u003c/, "<", text)
        gsub(/\\u003e/, ">", text)
        gsub(/\\u0026/, "\\&", text)
        gsub(/\\u0009|\\t/, "\t", text)
        sub(/\\r$/, "", text)
    }
    gsub("\003", "\\", text)
    hold(text, field(line, "time"), !is_whole)
}

function unwrap_journal(line, stamp,    colon, text) {
    colon = index(line, ": ")
    text = substr(line, colon + 2)
    if (!index(substr(line, 1, colon), " systemd")) return hold(text, stamp, length(text) == JOURNAL_LINE_BYTES)
    if (text !~ /^Suppressed [0-9]+ messages/ || epoch(stamp) < since) return
    suppressed += substr(text, 12)
    if (!suppressed_at) suppressed_at = epoch(stamp)
}

# Runtimes split long lines, so a line is only complete when the end of the line before it is seen.
function hold(text, stamp, is_partial) {
    if (is_partial) {
        if (held_stamp != "") held = clipped(text held)
        return
    }
    release_held()
    held = text
    held_stamp = stamp
}

function release_held() {
    if (held_stamp != "") read_entry(held, held_stamp)
    held_stamp = ""
}

# Moves on to an entry's time, and returns whether that is in the period.
function advance(time) {
    if (!time) {
        unknown_lines++
        return 0
    }
    known_lines++
    if (time > latest) return note("future")
    if (is_gap_open) print_gap("rotated", time < since ? since : time, oldest)
    is_gap_open = 0
    if (time < since - DISORDER_SECONDS) stop("")
    oldest = time
    return time >= since
}

function check_limits(    uptime) {
    getline uptime < "/proc/uptime"
    close("/proc/uptime")
    if (uptime + 0 >= deadline + 0) stop("time")
    if (uptime + 0 >= hurry_at + 0) is_hurried = 1
    if (printed_rows > MAX_PRINTED_ROWS) stop("rows")
}

function stop(reason) {
    stop_reason = reason
    exit
}

function print_gap(reason, from, to) {
    if (from < to) printf "gap\t%s\t%.3f\t%.3f\n", reason, from, (to < latest ? to : 0)
}

function note(code) {
    if (!noted[code]++) print "note\t" code
    return 0
}
