# Prints the counters of the host, and of the member's process, cgroups and links. A record `tick` ends each reading.

BEGIN {
    MAX_DISKS = 2000
    MAX_LINKS = 64
    MAX_CGROUP_DEPTH = 12
    FILES["cpu"] = "cpu.stat cpu.cfs_quota_us cpu.cfs_period_us"
    FILES["memory"] = "memory.limit_in_bytes memory.failcnt memory.memsw.failcnt"
    FILES["freezer"] = "freezer.state"
    FILES["blkio"] = "blkio.throttle.read_bps_device blkio.throttle.write_bps_device"
    FILES["blkio"] = FILES["blkio"] " blkio.throttle.read_iops_device blkio.throttle.write_iops_device"
    FILES["unified"] = "cpu.stat cpu.max io.max cgroup.events cgroup.freeze"
    FILES["unified"] = FILES["unified"] " memory.max memory.high memory.events memory.events.local memory.pressure"
    read_host_mounts()
    while (1) {
        follow_member()
        now = uptime()
        if (!due) deadline = now + ENVIRON["duration"]
        show_host()
        show_process()
        if (member) show_cgroups()
        if (now >= disks_due || now >= deadline) show_disks()
        show_links()
        emit("tick\t" now)
        if (now >= deadline) exit
        # Small delays must not add up, but after a standstill the missed ticks are not made up for.
        if (now - due > interval / 2) due = now
        sleep_after(due, interval)
        due += interval
    }
}

function figure(name, value) { emit("figure\t" name "\t" value) }

function show_host(    path, line, words, cores) {
    path = "proc/stat"
    while ((getline line < path) > 0 && line ~ /^cpu/) {
        if (line ~ /^cpu /) split(line, words, " ")
        else cores++
    }
    close(path)
    figure("cores", cores)
    figure("busy", words[2] + words[3] + words[4] + words[7] + words[8])
    figure("idle", words[5] + words[6])
    figure("steal", words[9])
}

function show_process(    own, command, line, words, states, waited, has_run) {
    own = " proc/" member "/"
    command = "exec grep -asHE '^([0-9]|some|MemAvailable|pswpin|VmSwap|read_bytes|write_bytes)' proc/meminfo proc/vmstat"
    command = command " proc/pressure/memory" own "status" own "io" own "task/*/stat" own "task/*/schedstat"
    while ((command | getline line) > 0) {
        split_line(line)
        split(line_text, words, /[: \t]+/)
        if (line_file ~ /schedstat$/) {
            has_run += words[1]
            waited += words[2]
        } else if (line_file ~ /^task/) {
            if (split_stat(line_text, words)) states = states words[3]
        } else if (words[1] == "some") figure("pressure", substr(words[5], 7))
        else figure(words[1], words[2])
    }
    close(command)
    if (!member) return
    emit("member\t" member "\t" member_start "\t" plain(member_stat[2]) "\t" member_stat[3] states)
    figure("cpu", member_stat[14] + member_stat[15])
    figure("major_faults", member_stat[12])
    figure("pages", member_stat[24])
    # A kernel that does not keep these statistics prints zeros.
    if (has_run) figure("waited", waited)
}

# Prints the files of the member's cgroups and their ancestors, each with its controller and its distance.
function show_cgroups(    controller, folder, depth, names, i, labels, command, line, path) {
    for (controller in FILES) {
        folder = cgroup_folder(member_cgroups, controller)
        if (folder == "") continue
        emit("folder\t" controller "\t" plain(folder))
        for (depth = 0; depth < MAX_CGROUP_DEPTH; depth++) {
            for (i = split(FILES[controller], names, " "); i; i--) {
                labels[folder "/" names[i]] = controller "\t" depth "\t" names[i]
                command = command " " quoted(folder "/" names[i])
            }
            if (folder == hierarchy[controller]) break
            sub(/\/[^\/]*$/, "", folder)
        }
    }
    if (command == "") return
    command = "exec grep -asHE -m 32 '^([-0-9A-Z]|max|high|some|frozen|nr_throttled)'" command
    while ((command | getline line) > 0) {
        # The names of cgroups may contain colons, but these files contain no slash.
        match(line, /\/[^\/]*$/)
        path = substr(line, 1, RSTART + index(substr(line, RSTART), ":") - 2)
        if (path in labels) emit("cgroup\t" labels[path] "\t" substr(line, length(path) + 2))
    }
    close(command)
}

# The first and the last reading would do, but the watch may be interrupted.
function show_disks(    path, line, words, count) {
    disks_due = now + ENVIRON["duration"] / 10
    path = "proc/diskstats"
    while ((getline line < path) > 0 && count < MAX_DISKS) {
        if (split(line, words, " ") < 14 || words[4] + words[8] == 0) continue
        emit("disk\t" words[3] "\t" now "\t" (words[6] + words[10]) "\t" (words[4] + words[8]) "\t" words[13])
        count++
    }
    close(path)
}

function show_links(    link, count) {
    split("", sent)
    split("", resent)
    split("", round_trip)
    read_sockets(port_filter("sport", ENVIRON["peer_sockets"]) port_filter("dport", ENVIRON["peer_targets"]))
    for (link in sent)
        if (count++ < MAX_LINKS) emit("link\t" link "\t" sent[link] "\t" resent[link] "\t" (round_trip[link] + 0))
}

# A link is an address and a port, which is 0 if the other side has connected.
function count_socket(near, far, queued, details,    key, link, segments, words, microseconds) {
    key = near " " far
    link = address_of(far)
    if (is_among(near, ENVIRON["peer_sockets"])) link = link "\t0"
    else if (is_among(far, ENVIRON["peer_targets"])) link = link "\t" substr(far, length(link) + 2)
    else return
    # Before Linux 4.6, segments with data are not counted apart from mere ACKs.
    segments = growth("s" key, detail(details, index(details, " data_segs_") ? "data_segs_out" : "segs_out"))
    sent[link] += segments
    split(detail(details, "retrans"), words, "/")
    resent[link] += growth("r" key, words[2]) - growth("d" key, detail(details, "dsack_dups"))
    if (index(details, " segs_out:") && !segments) return
    if (!index(details, " data_segs_") && detail(details, "lastsnd") + 0 > 10 * interval) return
    split(detail(details, "rtt"), words, "/")
    microseconds = int(words[1] * 1000 + 0.5)
    if (microseconds && (!round_trip[link] || microseconds < round_trip[link])) round_trip[link] = microseconds
}
