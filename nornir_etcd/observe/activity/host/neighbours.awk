# Prints what the busiest processes and clients have used since the last scan. A record `scan` ends each one.

BEGIN {
    MAX_CLIENTS = 20
    MAX_GROUPS = 8
    MAX_INSPECTED = 3
    # A scan is followed by a pause of this many times its CPU time.
    PAUSE_FACTOR = 50
    read_host_mounts()
    while (1) {
        spent = own_cpu()
        follow_member()
        now = uptime()
        if (!scanned_at) deadline = now + ENVIRON["duration"]
        scan_processes()
        show_clients()
        if (!scanned_at || (member && member != located)) show_member_mounts()
        emit("scan\t" now)
        scanned_at = now
        if (now >= deadline) exit
        sleep_after(now, max(interval, PAUSE_FACTOR * (own_cpu() - spent)))
    }
}

function own_cpu(    fields) {
    split_stat(first_line("/proc/self/stat"), fields)
    return fields[14] + fields[15] + fields[16] + fields[17]
}

function show_clients(    chosen, address) {
    split("", sent)
    split("", received)
    split("", waiting)
    read_sockets(port_filter("sport", ENVIRON["client_sockets"]))
    choose_top(sent, MAX_CLIENTS, chosen)
    choose_top(received, MAX_CLIENTS, chosen)
    choose_top(waiting, MAX_CLIENTS, chosen)
    for (address in chosen) emit("client\t" address "\t" sent[address] "\t" received[address] "\t" waiting[address])
}

function count_socket(near, far, queued, details,    address) {
    if (!is_among(near, ENVIRON["client_sockets"])) return
    address = address_of(far)
    sent[address] += growth("s" near " " far, detail(details, "bytes_acked"))
    received[address] += growth("r" near " " far, detail(details, "bytes_received"))
    waiting[address] += queued
}
