# What both samplers need. Parameters after a wide gap are local variables.
#
# Files of processes and cgroups are read through grep, for two reasons: mawk exits if a read fails, as it does when a
# process has just ended, and the path before each line keeps a name with a line break from forging another line.

BEGIN {
    # All figures are whole numbers, and times are hundredths of a second. By default, large ones would be rounded.
    CONVFMT = OFMT = "%.0f"
    GREP = "grep -asH '' "
    interval = ENVIRON["interval"] + 0
    member = ENVIRON["member_pid"] + 0
}

# A write of up to 4096 bytes does not mix with those of the other sampler.
function emit(record) {
    print substr(record, 1, 4000)
    fflush()
}

function emit_once(record) {
    if (!emitted[record]++) emit(record)
}

function plain(text) {
    gsub(/[\001-\037]/, "?", text)
    return text
}

function quoted(text) {
    gsub(/'/, "'\"'\"'", text)
    return "'" text "'"
}

function min(a, b) { return a < b ? a : b }
function max(a, b) { return a > b ? a : b }

function first_line(path,    line) {
    getline line < path
    close(path)
    return line
}

function uptime(    words) {
    split(first_line("proc/uptime"), words, " ")
    return int(words[1] * 100 + 0.5)
}

# Sleeps in steps of a second, and exits if the script has ended. Some versions of `sleep` take no fractions.
function sleep_after(moment, pause,    left) {
    moment += pause
    if (moment > deadline - pause / 2) moment = deadline
    while ((left = moment - uptime()) > 0)
        if (system(sprintf("kill -0 $script_pid && { sleep %.2f || sleep 1; }", min(left, 100) / 100))) exit 1
}

# Returns the first line of a command that may hang on a disk. Such a command cannot be killed, so it is left behind.
# After three of these, no more are started for that purpose.
function within(purpose, seconds, command,    line) {
    if (abandoned[purpose] >= 3) return ""
    command = "{ { " command "; echo; } & { sleep " seconds "; echo late; } & } | head -n 1"
    command | getline line
    close(command)
    if (line != "late") return line
    abandoned[purpose]++
    return ""
}

# Splits a line of grep about a process into `line_pid`, `line_file` and `line_text`.
function split_line(line,    colon, slash) {
    colon = index(line, ":")
    line_text = substr(line, colon + 1)
    line = substr(line, 6, colon - 6)
    slash = index(line, "/")
    line_pid = substr(line, 1, slash - 1) + 0
    line_file = substr(line, slash + 1)
}

# Fills `fields` from a stat file, by the numbers in proc_pid_stat(5). The name may contain anything.
function split_stat(text, fields,    opening) {
    if (!match(text, /\) [^)]*$/)) return 0
    if (split("pid name" substr(text, RSTART + 1), fields, " ") < 24) return 0
    opening = index(text, "(")
    fields[2] = substr(text, opening + 1, RSTART - opening - 1)
    return 1
}

# Sets `member` to 0 if the process has ended, and asks identity.sh for its successor. Reads its cgroups.
function follow_member() {
    if (member && read_member()) return
    member_start = ""
    # Before the first reading, a wait distorts no interval.
    member = within("member", now ? 1 : 4, "eval \"$find_member\"") + 0
    if (!read_member()) member = 0
}

function read_member(    command, line, stat) {
    member_cgroups = ""
    command = "exec " GREP "proc/" member "/stat proc/" member "/cgroup"
    while ((command | getline line) > 0) {
        split_line(line)
        if (line_file == "stat") stat = stat line_text
        else member_cgroups = member_cgroups line_text "\n"
    }
    close(command)
    if (!split_stat(stat, member_stat) || member_stat[3] == "Z") return 0
    if (member_start == "") member_start = member_stat[22]
    return member_start == member_stat[22]
}

# Fills `mount` from a line of mountinfo (proc_pid_mountinfo(5)).
function split_mount(line, mount,    words) {
    split(line, words, " ")
    mount["id"] = words[1]
    mount["number"] = words[3]
    mount["root"] = words[4]
    mount["path"] = words[5]
    split(substr(line, index(line, " - ") + 3), words, " ")
    mount["type"] = words[1]
    mount["source"] = words[2]
    mount["options"] = words[3]
}

function read_host_mounts(    path, line, mount, names, i) {
    path = "proc/self/mountinfo"
    while ((getline line < path) > 0) {
        split_mount(line, mount)
        host_mounts[mount["path"]] = line
        if (mount["type"] !~ /^cgroup2?$/) continue
        for (i = split(mount["type"] == "cgroup2" ? "unified" : mount["options"], names, ","); i; i--) {
            if ((names[i] in hierarchy) && index(mount["path"], "/sys/fs/cgroup") != 1) continue
            hierarchy[names[i]] = substr(mount["path"], 2)
            hierarchy_root[names[i]] = mount["root"] == "/" ? "" : mount["root"]
        }
    }
    close(path)
}

# Returns the path for a controller in the text of /proc/PID/cgroup. That of cgroup v2 is called "unified" here.
function cgroup_path(cgroups, controller,    pattern) {
    pattern = controller == "unified" ? "" : "([^:\n]*,)?" controller "(,[^:\n]*)?"
    if (!match("\n" cgroups, "\n[0-9]+:" pattern ":")) return ""
    cgroups = substr(cgroups, RSTART + RLENGTH - 1)
    return substr(cgroups, 1, index(cgroups, "\n") - 1)
}

# Returns the folder of that cgroup, or nothing if it is outside of what is mounted in this cgroup namespace.
function cgroup_folder(cgroups, controller,    path) {
    path = cgroup_path(cgroups, controller)
    if (path == "" || !(controller in hierarchy) || index(path "/", hierarchy_root[controller] "/") != 1) return ""
    path = substr(path, length(hierarchy_root[controller]) + 1)
    sub(/\/$/, "", path)
    return index(path "/", "/../") ? "" : hierarchy[controller] path
}

# Adds the keys of the highest values above zero to `chosen`.
function choose_top(values, count, chosen,    key, best, highest, taken) {
    while (count-- > 0) {
        highest = 0
        for (key in values) {
            if (values[key] <= highest || (key in taken)) continue
            best = key
            highest = values[key]
        }
        if (!highest) return
        chosen[best] = taken[best] = 1
    }
}
