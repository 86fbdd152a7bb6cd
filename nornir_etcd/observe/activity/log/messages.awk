# Recognizes the messages of etcd 3.4 to 3.6. A key can contain any text, so a message only counts at its own place.

# STAMP is the time at which a runtime or the journal received the line, if any.
# After half of the time, small requests are skipped, so that a flood of them does not hide what happened before it.
# A few are still read, because their times show when the period ends.
function read_entry(line, stamp) {
    skipped_line = ""
    if (!is_hurried || !known_lines || is_gap_open || line_count % 512 == 0 || !is_small_request(line))
        return parse_entry(line, stamp)
    if (!skipped_before) skipped_before = oldest
    skipped_line = line
    skipped_stamp = stamp
}

# The first line of a log shows when it begins.
function read_skipped() {
    if (skipped_line != "") parse_entry(skipped_line, skipped_stamp)
    skipped_line = ""
}

# A key can only influence its own line. Any size of seven digits, or count of four, may be a large read.
function is_small_request(line) {
    if (index(line, "request took too long") || index(line, ") to execute"))
        return !index(line, "error") && line !~ /size:[0-9][0-9][0-9][0-9][0-9][0-9][0-9]/ &&
            line !~ /_count:[0-9][0-9][0-9][0-9]/
    if (index(line, "request stats")) return !is_large(field(line, "response size"), field(line, "response count"))
    return index(line, "trace[")
}

function parse_entry(line, stamp,    columns, count, i) {
    if (substr(line, 1, 2) == "{\"") {
        if (advance(epoch(field(line, "ts")))) read_zap(field(line, "msg"), line)
    } else if (line ~ /^[0-9-]+T[0-9:.Z+-]+\t/) {
        # The console format has the time, the level, perhaps a logger, the caller, the message and perhaps fields.
        count = split(line, columns, "\t")
        i = substr(columns[count], 1, 1) == "{" ? count - 1 : count
        if (advance(epoch(columns[1]))) read_zap(columns[i], columns[i + 1])
    } else if (line ~ /^[0-9-]+ [0-9:.]+ [A-Z] [|] /) {
        if (advance(epoch(stamp != "" ? stamp : substr(line, 1, 26)))) read_capnslog(after(line, ": "))
    } else if (line ~ /^raft[0-9]/) {
        if (advance(epoch(stamp != "" ? stamp : substr(line, 5, 19)))) read_shared(after(line, ": "), "")
    } else if (format == "journal") {
        # capnslog sends only the message to the journal.
        if (advance(epoch(stamp))) read_capnslog(line)
    } else unknown_lines++
}

function after(text, separator,    start) {
    start = index(text, separator)
    return start ? substr(text, start + length(separator)) : ""
}

# Returns the start of a JSON field's value. A string cannot imitate a field, because its quotes are escaped.
function field(fields, name,    start, value) {
    if (!(start = index(fields, "\"" name "\":"))) return ""
    start += length(name) + 3
    if (substr(fields, start, 1) == " ") start++
    if (substr(fields, start, 1) != "\"") return substr(fields, start, 20) + 0
    value = substr(fields, start + 1, 4096)
    start = index(value, "\"")
    return start ? substr(value, 1, start - 1) : value
}

function read_zap(message, fields,    request) {
    if (message == "apply request took too long") {
        request = after(after(fields, "\"request\":"), "\"")
        read_apply(request, duration(field(fields, "took")), field(fields, "response"), field(fields, "error"))
    } else if (message == "request stats") read_stats(fields)
    else if (substr(message, 1, 6) == "trace[") {
        if (index(message, "] put")) read_put_trace(fields)
    } else if (message == "slow fdatasync") add_event("slow_fsync", field(fields, "took"))
    else if (message ~ /^leader failed to send out heartbeat/)
        add_event("late_heartbeat", field(fields, "exceeded-duration"))
    else if (message ~ /^peer became inactive/) add_event("peer_lost", "")
    else if (message == "finished scheduled compaction") add_event("compaction", field(fields, "took"))
    else if (message == "finished defragmenting directory" || message == "defragmented")
        add_event("defragmentation", field(fields, "took"))
    else if (message == "sent merged snapshot")
        add("snapshot", oldest, duration(field(fields, "took")), "", field(fields, "bytes"), 0, "")
    else if (message == "successfully sent database snapshot to client")
        end_work("snapshot", snapshot_seconds(field(fields, "took")), field(fields, "total-bytes"))
    else if (field(fields, "error") ~ /^etcdserver: request timed out/)
        add_timeout("error", 0)
    else read_shared(message, fields)
}

function read_capnslog(message,    result) {
    if (message ~ /^(read-only range )?request "/) {
        if (!match(message, /" with result "[^"]*" took too long [(][^"]*$/)) return
        result = substr(message, RSTART + 15)
        read_apply(after(message, "\""), duration(after(result, "\" took too long (")), result, after(result, "error:"))
    } else if (message ~ /^sync duration of /) add_event("slow_fsync", after(message, " of "))
    else if (message ~ /^failed to send out heartbeat on time/)
        add_event("late_heartbeat", after(message, " timeout for "))
    else if (message ~ /^peer [0-9a-f]+ became inactive/) add_event("peer_lost", "")
    else if (message ~ /^finished scheduled compaction/) add_event("compaction", after(message, "(took "))
    else if (message ~ /^finished defragmenting the storage/) end_work("defragmentation", 0, 0)
    else if (message ~ /^starting to defragment the storage/) begin_work("defragmentation")
    else if (message ~ /^successfully sent database snapshot to client/) end_work("snapshot", 0, after(message, "["))
    else if (message ~ /^wrote database snapshot out/) end_work("snapshot", 0, after(message, "bytes: "))
    else if (message ~ /^start to send database snapshot/) begin_work("snapshot")
    else if (message ~ /^(failed to revoke [0-9a-f]+ [(]"|publish error: )etcdserver: request timed out/)
        add_timeout("error", 0)
    else read_shared(message, "")
}

# These messages are about the same with both loggers.
function read_shared(message, fields) {
    if (message ~ /^[0-9a-f]+ became leader at term /) add_event("election", "")
    else if (message ~ /^timed out waiting for read index/)
        add_timeout("index", duration(field(fields, "timeout") after(message, "timeout: ")))
    else if (message ~ /^waiting for ReadIndex response took too long/)
        add_timeout("retry", duration(field(fields, "retry-timeout") after(message, "timeout: ")))
    else if (message ~ /^sending database snapshot to client/) begin_work("snapshot")
    else if (message ~ /^starting (local member|member [0-9a-f]+ in cluster)/) is_first_start = 1
    else if (message ~ /^starting (etcd server|server[.][.][.])/) {
        has_start = 1
        add_event("start", "")
    }
}

function add_event(kind, took) { add(kind, oldest, duration(took), "", 0, 0, "") }

# Before 3.6, this duration is "now" or a text such as "3 seconds ago".
function snapshot_seconds(took) {
    if (took ~ / second/) return took + 0
    return took ~ / minute/ ? took * 60 : duration(took)
}

# Work whose last message has no exact duration is added when its first message is reached.
function end_work(kind, seconds, bytes) {
    add_work(kind)
    work_end[kind] = oldest
    work_seconds[kind] = seconds
    work_bytes[kind] = bytes + 0
}

function begin_work(kind) {
    if (work_end[kind] > oldest) work_seconds[kind] = work_end[kind] - oldest
    add_work(kind)
}

function add_work(kind) {
    if (work_end[kind]) add(kind, work_end[kind], work_seconds[kind], "", work_bytes[kind], 0, "")
    work_end[kind] = 0
}

function add_unfinished_work() {
    add_work("snapshot")
    add_work("defragmentation")
}
