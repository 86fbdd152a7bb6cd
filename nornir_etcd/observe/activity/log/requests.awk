# Turns the lines about slow requests into events. Of a request's strings, only a key of the v3 API is ever kept.
#
# etcd logs "apply request took too long" and "trace" after 100 ms, then "request stats" after 300 ms. The last line
# has the most facts, and is read first.

BEGIN {
    MAX_KEY_BYTES = 200
    MAX_REQUEST_BYTES = 16384
    MAX_REMEMBERED = 5000
    SAME_REQUEST_SECONDS = 2
    SLOW_SECONDS = 0.1
    for (character = 32; character < 127; character++) ASCII = ASCII sprintf("%c", character)
}

function read_apply(request, seconds, response, error,    bytes, keys, signature, is_new) {
    parse_request(request)
    if (operation == "write") {
        bytes = value_bytes
        signature = "write " request_key
        is_new = is_uncounted(signature, "apply")
        if (is_new) add("slow_write", oldest, seconds, request_key, bytes, 0, "")
    } else if (operation == "read") {
        bytes = after(response, "size:") + 0
        while ((response = after(response, "range_response_count:")) != "") keys += response
        signature = bytes " " request_key
        is_new = !(signature in counted_at) || is_uncounted(signature, "apply")
        if (is_new && is_large(bytes, keys)) add("large_read", oldest, seconds, request_key, bytes, keys, "")
    } else is_new = 1
    add("slow_request", oldest, seconds, request_key, bytes, keys, is_new ? "" : client_of[signature])
    if (error ~ /^(etcdserver: request timed out|context deadline exceeded)/) add_timeout("error", seconds)
}

# The "response count" includes the keys that a read has only counted. The level debug logs quick requests too.
function read_stats(fields,    seconds, method, client, bytes, keys) {
    seconds = duration(field(fields, "time spent"))
    method = after(field(fields, "response type"), "/etcdserverpb.KV/")
    if (seconds < SLOW_SECONDS || method !~ /^(Range|Put|DeleteRange|Txn)$/) return
    parse_request(after(after(fields, "\"request content\":"), "\""))
    client = address(field(fields, "remote"))
    if (method == "Range" || (method == "Txn" && operation == "read")) {
        bytes = field(fields, "response size") + 0
        keys = field(fields, "response count") + 0
        remember(bytes " " request_key, "stats", client)
        if (is_large(bytes, keys)) add("large_read", oldest, seconds, request_key, bytes, keys, client)
    } else {
        remember("write " request_key, "stats", client)
        add("slow_write", oldest, seconds, request_key, value_bytes, 0, client)
    }
}

# A put that has waited 100 to 300 ms for raft has only a trace. Other traces repeat a line, or have no key. A trace
# escapes keys differently, so only plain keys can be matched with the other lines.
function read_put_trace(fields,    detail, key, bytes) {
    detail = field(fields, "detail")
    if (detail ~ /[^ -~]/ || index(detail, "\\")) return
    if (!match(detail, /; req_size:[0-9]+; (response_revision:[0-9]+; )?[}]$/)) return
    key = substr(detail, 6, RSTART - 6)
    bytes = substr(detail, RSTART + 11) - length(key)
    key = substr(key, 1, MAX_KEY_BYTES)
    if (is_uncounted("write " key, "trace"))
        add("slow_write", oldest, duration(field(fields, "duration")), key, bytes, 0, "")
}

function add_timeout(source, seconds) {
    if (is_uncounted("timeout", source)) add("timeout", oldest, seconds, "", 0, 0, "")
}

function is_large(bytes, keys) { return bytes >= large_bytes + 0 || keys >= large_keys + 0 }

function address(remote) {
    if (!sub(/:[0-9]+$/, "", remote)) return ""
    if (substr(remote, 1, 1) == "[") remote = substr(remote, 2, length(remote) - 2)
    sub(/%.*/, "", remote)
    return remote ~ /^[0-9a-f.:]+$/ ? substr(remote, 1, 45) : ""
}

# Sets `operation`, `request_key` and `value_bytes`. TEXT begins with a request in protobuf's text format, escaped a
# second time. In keys, the character 1 then stands for protobuf's backslash.
function parse_request(text,    pieces, count, i, first, quote, is_other_branch) {
    operation = request_key = ""
    value_bytes = 0
    text = substr(text, 1, MAX_REQUEST_BYTES)
    if (index(text, "\\\\")) {
        gsub(/\\\\\\\\/, "\001" "134", text)
        gsub(/\\\\\\"/, "\001" "042", text)
        gsub(/\\\\/, "\001", text)
    }
    gsub(/\\"/, "\002", text)
    if ((quote = index(text, "\""))) text = substr(text, 1, quote - 1)
    # The odd pieces are etcd's own text, and the even ones are the client's strings.
    count = split(text, pieces, "\002")
    # From 3.7, a part of the messages has braces, and spaces are doubled at random.
    for (i = 1; i <= count; i += 2) {
        gsub(/[{]/, "<", pieces[i])
        gsub(/[}]/, ">", pieces[i])
        gsub(/  +/, " ", pieces[i])
    }
    if (pieces[1] != "key:" && pieces[1] !~ /^(compare:|header:<)/) return
    # Requests about users have a name without quotes, which could make the token after it look like a key.
    if (index(pieces[1] pieces[3], "> auth")) return
    for (i = 1; i <= count; i += 2) {
        if (i > 1 && !is_other_branch && pieces[i] ~ /^ value_size:/ && pieces[i - 2] ~ /^key:$|put:<key:$/)
            value_bytes += substr(pieces[i], 13)
        # Only one branch of a transaction is carried out.
        if (value_bytes && index(pieces[i], "failure:<")) is_other_branch = 1
        if (operation == "write" || !index(pieces[i], "key:")) continue
        if (pieces[i] != "key:" && pieces[i] ~ /(put|delete_range):<key:$/) {
            operation = "write"
            first = i
        } else if (!first && (pieces[i] == "key:" || pieces[i] ~ /range:<key:$/)) {
            operation = "read"
            first = i
        }
    }
    if (!first) return
    request_key = pieces[first + 1] ""
    if (pieces[first + 2] == " range_end:") request_key = listed_prefix(request_key, pieces[first + 3])
    request_key = substr(request_key, 1, MAX_KEY_BYTES)
}

# Each page of a list begins at another key, but ends at the prefix with its last byte raised by one.
function listed_prefix(key, range_end,    size) {
    size = length(range_end)
    if (!size || substr(key, 1, size - 1) != substr(range_end, 1, size - 1)) return key
    return index(ASCII, substr(key, size, 1) substr(range_end, size)) ? substr(key, 1, size) : key
}

# Requests have no ID in the log. So a line belongs to a counted request if that has the same signature, is recent, and
# has no line from this source yet. Otherwise it begins a new request.
function is_uncounted(signature, source) {
    if (is_recent(signature) && matched[signature, source] < counted[signature]) {
        matched[signature, source]++
        return 0
    }
    remember(signature, source, "")
    return 1
}

function is_recent(signature) {
    return (signature in counted_at) && counted_at[signature] - oldest < SAME_REQUEST_SECONDS
}

function remember(signature, source, client,    slot) {
    if (!is_recent(signature)) {
        if (signature in counted_at) forget(signature)
        slot = remembered_count++ % MAX_REMEMBERED
        if (slot in remembered) forget(remembered[slot])
        remembered[slot] = signature
        slot_of[signature] = slot
    }
    counted_at[signature] = oldest
    counted[signature]++
    if (source != "stats") matched[signature, source]++
    client_of[signature] = client
}

function forget(signature) {
    delete remembered[slot_of[signature]]
    delete slot_of[signature]
    delete counted_at[signature]
    delete counted[signature]
    delete client_of[signature]
    delete matched[signature, "apply"]
    delete matched[signature, "trace"]
    if (signature == "timeout")
        matched[signature, "error"] = matched[signature, "index"] = matched[signature, "retry"] = 0
}
