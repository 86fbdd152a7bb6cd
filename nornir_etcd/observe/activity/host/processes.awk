# Counts what all processes use. It reads their names, but never their arguments or their environment.
#
# When a process reaps a child, the kernel adds all that the child has ever used to the parent's counters. What the
# child had used at the last scan is either counted already, or older than the watch. It is a debt of the parent.
#
# The arrays are indexed by "PID START", because IDs are reused. `current` has the key of each ID.

function scan_processes(    key) {
    split("", current)
    split("", gained)
    split("", has_reaped)
    read_counters()
    read_own_bytes()
    for (key in old_debts) repay(key, old_debts[key])
    split("", old_debts)
    for (key in seen_at) if (seen_at[key] != now) settle(key)
    for (key in seen_at) if (seen_at[key] != now) forget(key)
    if (scanned_at) show_groups()
}

# Stores a counter, and notes in `gained` how much it has grown.
function advance(key, counter, value) {
    if (scanned_at && value > totals[key, counter] + 0) gained[key, counter] = value - totals[key, counter]
    totals[key, counter] = value
}

function gain(key, counter) { return ((key, counter) in gained) ? gained[key, counter] : 0 }

# Returns what a line of /proc/PID/io adds to the bytes that reach a disk.
function disk_bytes(text,    value) {
    value = substr(text, index(text, " ") + 1) + 0
    if (text ~ /^cancelled/) return -value
    return text ~ /^(read|write)_bytes/ ? value : 0
}

function read_counters(    command, line, stats, bytes, pid, fields, key, parents) {
    command = "for each in proc/[0-9]*; do echo $each/stat $each/io; done | xargs grep -asHvE '^([rw]char|sysc[rw]): [0-9]*$'"
    while ((command | getline line) > 0) {
        split_line(line)
        if (line_file == "io") bytes[line_pid] += disk_bytes(line_text)
        else if (line_pid in stats) stats[line_pid] = stats[line_pid] "?" line_text
        else stats[line_pid] = line_text
    }
    close(command)
    for (pid in stats) {
        if (!split_stat(stats[pid], fields)) continue
        current[pid] = key = pid " " fields[22]
        seen_at[key] = now
        name_of[key] = fields[2]
        parents[key] = fields[4]
        pages_of[key] = fields[24] + 0
        if (pid + 0 == ENVIRON["script_pid"] + 0) session = fields[6]
        if (pid + 0 == member) was_member[key] = 1
        advance(key, "own_cpu", fields[14] + fields[15])
        # Kernel threads (PF_KTHREAD) write on behalf of processes, for which these bytes are counted too.
        if ((pid in bytes) && int(fields[9] / 2097152) % 2 == 0) advance(key, "bytes", bytes[pid])
        # Even the briefest child has page faults.
        if (fields[11] + 0 == 0) continue
        advance(key, "child_cpu", fields[16] + fields[17])
        advance(key, "child_faults", fields[11] + 0)
        if (gain(key, "child_faults")) has_reaped[key] = 1
        if (fields[20] == 1 && (!scanned_at || gain(key, "bytes"))) single_parents[pid] = 1
    }
    for (key in parents) parent_of[key] = (parents[key] in current) ? current[parents[key]] : ""
}

# Appends the content of a file of each process to `texts`. An @ in its path stands for the ID.
function read_each(pids, file, texts,    pid, path, batches, count, batch, command, line) {
    for (pid in pids) {
        path = " proc/@/" file
        gsub(/@/, pid, path)
        batch = int((count++) / 1000)
        batches[batch] = batches[batch] path
    }
    for (batch in batches) {
        command = "exec " GREP batches[batch]
        while ((command | getline line) > 0) {
            split_line(line)
            texts[line_pid] = texts[line_pid] line_text "\n"
        }
        close(command)
    }
}

# The counters of a thread do not include children. So they tell a shell's own bytes from those of its commands.
function read_own_bytes(    texts, pid, lines, i, bytes) {
    split("", is_divided)
    read_each(single_parents, "task/@/io", texts)
    split("", single_parents)
    for (pid in texts) {
        bytes = 0
        for (i = split(texts[pid], lines, "\n"); i; i--) bytes += disk_bytes(lines[i])
        advance(current[pid], "own_bytes", bytes)
        is_divided[current[pid]] = 1
    }
}

# Charges an ended process to its nearest living ancestor. That may have been read just before it reaped the process,
# so the rest of a debt is kept for one more scan.
function settle(key,    heir, depth, cpu) {
    heir = parent_of[key]
    while (heir != "" && seen_at[heir] != now && depth++ < 100) heir = parent_of[heir]
    if (heir == "") return
    cpu = totals[key, "own_cpu"] + totals[key, "child_cpu"]
    old_debts[heir, "child_cpu"] += repay(heir SUBSEP "child_cpu", cpu)
    old_debts[heir, "bytes"] += repay(heir SUBSEP "bytes", totals[key, "bytes"] + 0)
    if (key in was_member) has_reaped_member[heir] = now
}

# Takes a debt from a process, and returns the rest. An orphan is reaped by a more distant ancestor.
function repay(account, debt,    parts, key, depth, paid) {
    split(account, parts, SUBSEP)
    for (key = parts[1]; debt > 0 && (key in parent_of) && depth++ < 100; key = parent_of[key]) {
        if (!(key in has_reaped)) continue
        paid = min(debt, gain(key, parts[2]))
        gained[key, parts[2]] -= paid
        debt -= paid
    }
    return debt
}

function forget(key,    names, i) {
    for (i = split("own_cpu child_cpu child_faults bytes own_bytes", names, " "); i; i--) delete totals[key, names[i]]
    delete seen_at[key]
    delete name_of[key]
    delete parent_of[key]
    delete pages_of[key]
    delete owner_of[key]
}

# Returns the sshd of this connection, which also runs our other scripts and tunnels, or else this script.
function own_top(    key) {
    key = (session in current) ? parent_of[current[session]] : ""
    if (key != "" && name_of[key] ~ /^sshd/) return key
    return (ENVIRON["script_pid"] in current) ? current[ENVIRON["script_pid"]] : "none"
}

function is_below(key, top,    depth) {
    while (key != "" && key != top && depth++ < 100) key = parent_of[key]
    return key == top
}

# Fills `active` with the other processes that have used something, or have more than 4096 pages. Reads their owners.
function find_active(active,    top, pid, key, unknown, texts) {
    top = own_top()
    for (pid in current) {
        key = current[pid]
        if (!gain(key, "own_cpu") && !gain(key, "child_cpu") && !gain(key, "bytes") && pages_of[key] <= 4096) continue
        if ((key in was_member) || is_below(key, top)) continue
        active[pid] = key
        if (!(key in owner_of)) unknown[pid] = 1
    }
    read_each(unknown, "cgroup", texts)
    for (pid in unknown) owner_of[current[pid]] = owning_cgroup(texts[pid])
}

# A group is a name, a cgroup and 0, or else the ended children of one process: its name, its cgroup and its ID.
# Its leader is the process with the most disk traffic, or else with the most CPU time.
function add_to_group(pid, parent, cpu, bytes, pages,    group) {
    group = plain(name_of[current[pid]]) "\t" owner_of[current[pid]] "\t" parent
    group_cpu[group] += cpu
    group_bytes[group] += bytes
    group_pages[group] += pages
    if ((group in leader) && bytes + cpu <= leader_weight[group]) return
    leader[group] = pid
    leader_weight[group] = bytes + cpu
}

function form_groups(    active, pid, key, bytes, own) {
    split("", group_cpu)
    split("", group_bytes)
    split("", group_pages)
    split("", leader)
    split("", leader_weight)
    split("", active)
    find_active(active)
    for (pid in active) {
        key = active[pid]
        # The last moments of the member are not the work of its parent.
        if ((key in has_reaped_member) && has_reaped_member[key] == now) continue
        own = bytes = gain(key, "bytes")
        if ((key in is_divided) && (key in has_reaped)) own = min(bytes, gain(key, "own_bytes"))
        add_to_group(pid, 0, gain(key, "own_cpu"), own, pages_of[key])
        if (key in has_reaped) add_to_group(pid, pid, gain(key, "child_cpu"), bytes - own, 0)
    }
}

function show_groups(    chosen, busiest, group, parts, is_writing) {
    form_groups()
    choose_top(group_cpu, MAX_GROUPS, chosen)
    choose_top(group_bytes, MAX_GROUPS, chosen)
    choose_top(group_pages, MAX_GROUPS, chosen)
    choose_top(group_cpu, MAX_INSPECTED, busiest)
    choose_top(group_bytes, MAX_INSPECTED, busiest)
    for (group in chosen)
        emit("use\t" group "\t" leader[group] "\t" group_cpu[group] "\t" group_bytes[group] "\t" group_pages[group])
    for (group in busiest) {
        split(group, parts, "\t")
        # A closer look is not worth its cost below 10 kB/s and 5 % of a core.
        is_writing = group_bytes[group] > 100 * (now - scanned_at)
        if (parts[3] + 0 == 0) {
            if (is_writing) inspect_process(group, leader[group], leader_weight[group])
        } else if (is_writing || group_cpu[group] > (now - scanned_at) / 20)
            inspect_children(group, leader[group], is_writing)
    }
    for (group in chosen) {
        split(group, parts, "\t")
        show_pod(parts[2])
    }
}

# Returns the one of a process's cgroups that names its Pod, container or unit.
function owning_cgroup(cgroups,    path) {
    path = cgroup_path(cgroups, "name=systemd")
    if (length(path) < 2) path = cgroup_path(cgroups, "unified")
    if (length(path) < 2 || cgroup_path(cgroups, "memory") ~ /kubepods/) path = cgroup_path(cgroups, "memory")
    return plain(substr(path, 1, 400))
}

# Prints NAMESPACE_NAME of a cgroup's Pod. The kubelet names a folder of logs so. Without one, the runtime is asked.
function show_pod(cgroup,    uid, pod, command) {
    if (is_looked_up[cgroup]++) return
    if (match(cgroup, /pod[0-9a-f][-_0-9a-f]+/) && RLENGTH >= 35) {
        uid = substr(cgroup, RSTART + 3, RLENGTH - 3)
        gsub(/_/, "-", uid)
        pod = within("logs", 1, "cd var/log/pods && ls -d -- *_" uid)
    }
    if (pod == "" && cgroup !~ /docker/ && match(cgroup, /[0-9a-f]+(\.scope)?$/) && RLENGTH >= 64) {
        command = "crictl ps -o json --id " substr(cgroup, RSTART, 64) " | awk -F '\"' '!($2 in label) { label[$2] = $4 } "
        pod = within("runtime", 2, command "END { print label[\"io.kubernetes.pod.namespace\"] \"_\" label[\"io.kubernetes.pod.name\"] }'")
    }
    if (pod != "") emit("pod\t" cgroup "\t" plain(pod))
}
