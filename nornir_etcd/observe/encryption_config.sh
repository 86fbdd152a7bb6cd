# shellcheck shell=sh
# Prints an API server's EncryptionConfiguration without its keys, which stay on the host.
: "${salt?}" "${path?}" "${limit?}"

# A link may only lead to a file inside the API server's container, so its target is not certainly missing.
[ -f "$path" ] || { echo 'there is no such file' >&2; [ -L "$path" ] && exit 1; exit 66; }
[ "$(wc -c <"$path")" -le "$limit" ] || { echo "it has more than the limit of $((limit / 1024)) KiB" >&2; exit 1; }
# The ctime also changes if an older file is moved here, or if a link is pointed to an older file.
of_file=$(stat -L -c %Z -- "$path") || exit
of_link=$(stat -c %Z -- "$path") || exit
echo "$((of_link > of_file ? of_link : of_file))"
# Prints a salted SHA-256 for each secret, an empty line, and the file with each secret replaced by its index. Apart
# from that, only punctuation, field names, key names and resources are printed, because comments may hold previous
# keys. If the file has any unknown syntax, nothing of it is printed. Like the API server, this reads only the first
# YAML document.
head -c "$limit" -- "$path" | awk -v salt="$salt" -v quote="'" '
    function refuse() { fail("line " number " has a form of YAML that nornir-etcd does not read") }
    function refuse_name(line) {
        fail("the name in line " line " may contain a secret, so the file is not read; check that each key has a name and a secret")
    }
    function fail(message) {
        print message | "cat >&2"
        refused = 1
        exit 1
    }
    function take(count) { token = substr(rest, 1, count); rest = substr(rest, count + 1); return token }
    function secret(text) {
        gsub(/\\u002[bB]/, "+", text)
        gsub(/\\u002[fF]|\\\//, "/", text)
        gsub(/\\u003[dD]|\\[nr]|=/, "", text)
        if (text !~ /^[A-Za-z0-9+\/]+$/) refuse()
        secrets[found++] = text
        return found - 1
    }
    # A typo can make part of a secret look like an anchor or an alias, so their names are replaced by numbers.
    function anchor(written) {
        label = substr(written, 2)
        if (!(label in anchors)) anchors[label] = labels++
        return substr(written, 1, 1) anchors[label]
    }
    function scalar(written, text) {
        if (rest ~ /^[ \t]*:/) {
            if (text !~ /^([A-Za-z]+|<<)$/ || length(text) > 12) refuse()
            field = text
            field_line = number
            fields[field]++
            values = 0
            return written
        }
        if (field == "resources") {
            if (text !~ /^[a-z*][a-z0-9.*-]*$/ || (text ~ /[0-9]/ && text !~ /\./)) refuse()
            return written
        }
        if (values++) refuse()
        if (field == "secret") return secret(text)
        # A typo can put a secret where a name is expected. The shortest secret has 22 characters.
        if (field == "name" && length(text) > 21) {
            if (text ~ /=$/ && match(text, /[A-Za-z0-9+\/]+=+$/) && RLENGTH > 21) refuse_name(number)
            if (number != field_line || text ~ /[][{}, \t]|secret:|=$/) doubtful = number
        }
        return field == "name" ? written : "x"
    }
    function read_line() {
        if (!number++) sub(/^\357\273\277/, "", rest)
        if (begun && rest ~ /^(---|\.\.\.)([ \t]|$)/) exit
        if (!begun && rest ~ /^%YAML[ \t]/) rest = ""
        if (rest !~ /^[ \t]*(#|$)/) begun = 1
        while (rest != "" && rest !~ /^#/) {
            if (match(rest, /^[][{},: \t]+/) || match(rest, /^(-|---|[|>][+-]?)([ \t]|$)/)) {
                outline = outline take(RLENGTH)
                brackets += gsub(/[[{]/, "", token) - gsub(/[]}]/, "", token)
            } else if (match(rest, /^!!(str|map|seq)([ \t]+|$)/)) {
                take(RLENGTH)
            } else if (match(rest, /^[&*][A-Za-z0-9_-]+/)) {
                outline = outline anchor(take(RLENGTH))
            } else if (match(rest, /^"([^"\\]|\\.)*"/) || match(rest, "^(" quote "[^" quote "]*" quote ")+")) {
                take(RLENGTH)
                outline = outline scalar(token, substr(token, 2, length(token) - 2))
            } else if (rest ~ /^["!&*?%]/ || index(rest, quote) == 1) {
                refuse()
            } else {
                # Outside of brackets, a name may have commas and brackets.
                if (field == "name" && number == field_line && !brackets) match(rest " #", /[ \t]*(:[ \t]|[ \t]#)/)
                else match(rest " #", /[ \t]*([][{},]|:[ \t]|[ \t]#)/)
                take(RSTART - 1)
                outline = outline scalar(token, token)
            }
        }
        outline = outline "\n"
    }
    {
        sub(/\r$/, "")
        row_count = split($0 "\r", rows, "\r")
        for (row = 1; row < row_count; row++) {
            rest = rows[row]
            read_line()
        }
    }
    END {
        if (refused) exit 1
        # If every key has its secret, no secret can have ended up in a name.
        if (doubtful && fields["name"] != fields["secret"] + fields["kms"]) refuse_name(doubtful)
        for (each = 0; each < found; each++) {
            print salt secrets[each] | "sha256sum"
            close("sha256sum")
        }
        printf "\n%s", outline
    }'
