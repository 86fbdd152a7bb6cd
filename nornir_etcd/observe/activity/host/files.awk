# Finds the file systems that processes use. fdinfo names the mount of an open file, so no disk is touched.

function host_mount_at(path) {
    gsub(/ /, "\\040", path)
    while (path != "" && !(path in host_mounts)) if (!sub(/\/[^\/]*$/, "", path)) return ""
    return host_mounts[path == "" ? "/" : path]
}

# Returns the device number, type and source of a mount. An overlay writes to the file system of its upper folder.
function file_system(line,    mount, upper) {
    split_mount(line, mount)
    if (mount["type"] == "overlay" && match(mount["options"], /upperdir=[^,]*/)) {
        upper = host_mount_at(substr(mount["options"], RSTART + 9, RLENGTH - 9))
        if (upper ~ / - [^ ]* \/dev\//) split_mount(upper, mount)
    }
    return mount["number"] "\t" mount["type"] "\t" plain(substr(mount["source"], 1, 200))
}

# Prints the file systems of the member's open WAL and database, or else those of the configured paths.
function show_member_mounts(    command, line, kind, mounts, paths) {
    command = "cd proc/" member " && ls -ln fd | sed -n 's,.* \\([0-9]*\\) -> /.*[0-9a-f]\\.wal$,wal \\1,p; "
    command = command "s,.* \\([0-9]*\\) -> /.*/member/snap/db$,database \\1,p' | sort -u -k 1,1 | while read -r kind fd; "
    command = command "do echo $kind; grep \"^$(sed -n 's/^mnt_id:.//p' fdinfo/$fd) \" mountinfo; done"
    while ((command | getline line) > 0) {
        if (line ~ /^[a-z]/) kind = line
        else mounts[kind] = line
    }
    close(command)
    paths["wal"] = paths["database"] = 1
    for (kind in paths) {
        if (kind in mounts) emit("mount\t" kind "\t" file_system(mounts[kind]))
        else if (!scanned_at) {
            line = within("path", 1, "readlink -f \"$" kind "\"")
            emit("mount\t" kind "\t" file_system(host_mount_at(line == "" ? ENVIRON[kind] : line)))
        }
    }
    located = member
    if (!member) return
    emit("member_owner\t" owning_cgroup(member_cgroups))
    show_pod(owning_cgroup(member_cgroups))
}

# Reads the processes that a command leaves in $pids into `facts`, at once, because they may be about to end.
# Of a process with very many open files, the first thousand are read. Mount IDs are unique on a host, so the mounts
# of a parent also serve for a child that has ended.
function read_details(command, pids,    line, words) {
    split("", facts)
    split("", pids)
    command = command "; for pid in $pids; do at=proc/$pid; " GREP "$at/stat $at/io $at/cgroup $at/fdinfo/? $at/fdinfo/?? "
    command = command "$at/fdinfo/??? $at/mountinfo; ls -ln $at/fd/? $at/fd/?? | "
    command = command "sed -n \"s,^l[^/]* \\($at/fd/[0-9]*\\) -> /dev/,\\1:/dev/,p\"; done"
    while ((command | getline line) > 0) {
        split_line(line)
        split(line_text, words, " ")
        pids[line_pid] = 1
        if (line_file == "stat") facts[line_pid, "stat"] = facts[line_pid, "stat"] line_text
        else if (line_file == "cgroup") facts[line_pid, "cgroup"] = facts[line_pid, "cgroup"] line_text "\n"
        else if (line_file == "mountinfo") facts["mount", words[1]] = facts[line_pid, "has_mounts"] = line_text
        else if (line_file ~ /^(fd\/|first_stat)/) facts[line_pid, line_file] = line_text
        else facts[line_pid, line_file, words[1]] = words[2]
    }
    close(command)
}

function inspect_process(group, pid, bytes,    pids) {
    read_details("pids=" pid, pids)
    show_files(group, pid, bytes)
    show_cgroup_bytes(group, facts[pid, "cgroup"])
}

# Looks for a young descendant at work, as an example of the children that have ended. It may take several attempts.
function inspect_children(group, parent, is_writing,    is_patient, command,
                          attempt, pids, pid, fields, bytes, source, cgroup, has_example) {
    for (attempt = 0; attempt < 3 && !has_example; attempt++) {
        # Waiting costs a process for each try, so it is limited.
        is_patient = is_writing && now < deadline && waits[group]++ < 6
        command = "await_children " parent (is_writing ? " has_used_disk " : " true ") (is_patient ? 20 : 1)
        read_details(ENVIRON["children_functions"] "\n" command, pids)
        for (pid in pids) {
            if (pid + 0 == parent + 0) continue
            if (facts[pid, "stat"] == "") facts[pid, "stat"] = facts[pid, "first_stat"]
            if (!split_stat(facts[pid, "stat"], fields) || fields[22] + 0 < scanned_at || pid + 0 == member) continue
            # init and container runtimes have children that have nothing to do with each other.
            source = ((pid, "has_mounts") in facts) ? pid : parent
            cgroup = owning_cgroup(facts[source, "cgroup"])
            if (cgroup != owner_of[current[parent]] || parent + 0 == 1) continue
            bytes = facts[pid, "io", "read_bytes:"] + facts[pid, "io", "write_bytes:"]
            if (is_writing && !bytes) continue
            emit("child\t" group "\t" plain(fields[2]) "\t" (is_writing ? bytes : fields[14] + fields[15] + 1))
            has_example = 1
            if (!is_writing) continue
            show_files(group, pid, bytes)
            show_cgroup_bytes(group, facts[source, "cgroup"])
        }
    }
}

function open_file(pid, fd) {
    fd = "fdinfo/" fd
    return facts[pid, fd, "mnt_id:"] " " facts[pid, fd, "ino:"] " " facts[pid, fd, "flags:"]
}

# Returns a digit of the octal flags of open(2), counted from the right.
function digit(flags, place) { return length(flags) < place ? 0 : substr(flags, length(flags) - place + 1, 1) + 0 }

# Prints the file systems of a process's files. One is "used" if its position has moved by a tenth of the process's
# bytes, or a megabyte. Otherwise it is just "open", since pwrite(2) moves nothing. Logs only count if they are used.
function show_files(group, pid, bytes,    fields, is_reader, fd, info, flags, is_log, file, position, moved, place) {
    if (!split_stat(facts[pid, "stat"], fields)) return
    is_reader = facts[pid, "io", "read_bytes:"] + 0 > facts[pid, "io", "write_bytes:"] + 0
    for (fd = 0; fd < 1000; fd++) {
        info = "fdinfo/" fd
        if (!((pid, info, "mnt_id:") in facts) || !(("mount", facts[pid, info, "mnt_id:"]) in facts)) continue
        flags = facts[pid, info, "flags:"]
        is_log = digit(flags, 4) % 4 >= 2 || (fd <= 2 && open_file(pid, fd) == open_file(pid, 2))
        file = pid " " fields[22] " " fd " " open_file(pid, fd)
        position = facts[pid, info, "pos:"] + 0
        if (file in positions) moved = max(position - positions[file], positions[file] - position)
        else moved = (fields[22] + 0 >= scanned_at && !is_log) ? position : 0
        positions[file] = position
        # What a writer reads may come from the page cache.
        if (digit(flags, 1) == 0 && !is_reader) continue
        place = file_system(facts["mount", facts[pid, info, "mnt_id:"]])
        if ((pid, "fd/" fd) in facts) place = "\tdevtmpfs\t" plain(substr(facts[pid, "fd/" fd], 1, 200))
        if (moved >= min(bytes / 10, 1000000)) show_file(group, "used\t" place)
        else if (!is_log) show_file(group, "open\t" place)
    }
}

function show_file(group, text) {
    if (!(("file\t" group "\t" text) in emitted) && shown_files++ < 2000) emit_once("file\t" group "\t" text)
}

# Prints the bytes of a cgroup for each device, unless they include those of the member.
function show_cgroup_bytes(group, cgroups,    controller, folder, command, line, words, bytes) {
    controller = ("blkio" in hierarchy) ? "blkio" : "unified"
    folder = cgroup_folder(cgroups, controller)
    if (folder == "" || folder == hierarchy[controller]) return
    if (index(cgroup_folder(member_cgroups, controller) "/", folder "/") == 1) return
    command = "exec grep -E -m 32 'rbytes=| Total [1-9]' "
    command = command quoted(folder (controller == "blkio" ? "/blkio.throttle.io_service_bytes" : "/io.stat"))
    while ((command | getline line) > 0) {
        split(line, words, " ")
        bytes = controller == "blkio" ? words[3] : detail_after(line, "rbytes=") + detail_after(line, "wbytes=")
        emit("traffic\t" group "\t" words[1] "\t" now "\t" bytes)
    }
    close(command)
}

function detail_after(line, label,    words) {
    split(substr(line, index(line, label) + length(label)), words, " ")
    return words[1]
}
