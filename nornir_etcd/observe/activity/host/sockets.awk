# Reads TCP connections with ss. Each sampler defines `count_socket`, which is called for every connection.
# A list of sockets looks like "10.0.0.1:2380 fd00::1:2380 *:2379".

function port_filter(side, sockets,    words, i, filter) {
    for (i = split(sockets, words, " "); i; i--) {
        sub(/.*:/, "", words[i])
        filter = filter " or " side " = :" words[i]
    }
    return filter
}

function normal_socket(socket) {
    if (socket ~ /^[0-9]+\.[0-9.:]*$/) return socket
    gsub(/\[|\]|%[^:]*/, "", socket)
    if (index(socket, ".")) sub(/^::ffff:/, "", socket)
    return socket
}

function address_of(socket) {
    sub(/:[0-9]+$/, "", socket)
    return socket
}

function is_among(socket, sockets) {
    if (index(" " sockets " ", " " socket " ")) return 1
    sub(/.*:/, "*:", socket)
    return index(" " sockets " ", " " socket " ")
}

# Returns the text of a figure in the details of a connection. ss omits those that are zero.
function detail(details, name,    at) {
    at = index(details, " " name ":")
    if (!at) return ""
    details = substr(details, at + length(name) + 2, 40) " "
    return substr(details, 1, index(details, " ") - 1)
}

# Returns how much a counter has grown since the last reading. A new connection began at zero.
function growth(key, value,    before) {
    counters[key] = value += 0
    before = (key in earlier_counters) ? earlier_counters[key] : 0
    if (!has_baseline) return 0
    return value >= before ? value - before : value
}

# The kernel applies the filter. Options such as -H and -O are missing in old versions, and -p reads all processes.
function read_sockets(filter,    network, command, line, words, status, key) {
    network = "proc/" member "/ns/net"
    command = "enter=; [ ! -e " network " ] || [ " network " -ef proc/self/ns/net ] || enter='nsenter --net=" network "'; "
    command = command "command -v ss >/dev/null || { echo status missing; exit; }; "
    command = command "$enter ss -tin state established '( " substr(filter, 5) " )'; echo status $?"
    while ((command | getline line) > 0) {
        if (line ~ /^status /) status = substr(line, 8)
        else if (line ~ /^[0-9]/) split(line, words, " ")
        else if (line ~ /^[ \t]/ && (4 in words)) {
            if (!index(line, " segs_out:") && !index(line, " segs_in:")) emit_once("unread\tss_old")
            count_socket(normal_socket(words[3]), normal_socket(words[4]), words[2], line)
        }
    }
    close(command)
    has_baseline = status == "0"
    if (!has_baseline) emit_once("unread\tss_" (status == "missing" ? status : "failed"))
    split("", earlier_counters)
    for (key in counters) earlier_counters[key] = counters[key]
    split("", counters)
}
