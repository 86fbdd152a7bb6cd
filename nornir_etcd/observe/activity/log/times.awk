# Converts times and durations to seconds. POSIX awk has no mktime, and old versions of mawk lack {n} in patterns.

# Returns the epoch of a time such as 2024-05-01T02:10:00.5+0800, or 0. A time without a zone is local.
function epoch(stamp,    rest, zone, minute) {
    rest = substr(stamp, 18)
    zone = match(rest, /[Z+-]/) ? substr(rest, RSTART) : ""
    minute = substr(stamp, 1, 17)
    if (minute != cached_minute || zone != cached_zone) {
        if (minute !~ /^[0-9][0-9][0-9][0-9].[0-9][0-9].[0-9][0-9].[0-9][0-9]:[0-9][0-9]:$/) return 0
        cached_minute = minute
        cached_zone = zone
        cached_epoch = zone == "" ? local_epoch(utc_epoch(minute)) : utc_epoch(minute) - zone_seconds(zone)
    }
    return cached_epoch + rest
}

# Years are counted from March, so that a leap day is the last day.
function utc_epoch(minute,    year, month, days) {
    year = substr(minute, 1, 4) + 0
    month = substr(minute, 6, 2) - 3
    if (month < 0) {
        month += 12
        year--
    }
    days = year * 365 + int(year / 4) - int(year / 100) + int(year / 400) + int((153 * month + 2) / 5)
    return (days + substr(minute, 9, 2) - 719469) * 86400 + substr(minute, 12, 2) * 3600 + substr(minute, 15, 2) * 60
}

function zone_seconds(zone) {
    sub(/:/, "", zone)
    return (zone ~ /^-/ ? -1 : 1) * (substr(zone, 2, 2) * 3600 + substr(zone, 4, 2) * 60)
}

# When summer time ends, an hour occurs twice. The later one is meant, unless the log has already been read beyond it.
function local_epoch(wall,    later) {
    later = wall - offset_at(wall + 86400)
    if (later + offset_at(later) == wall && later <= oldest + 60) return later
    return wall - offset_at(wall - 86400)
}

function offset_at(time,    half_hour, command, zone) {
    half_hour = int(time / 1800)
    if (!(half_hour in offsets)) {
        command = sprintf("date -d @%.0f +%%z", half_hour * 1800)
        command | getline zone
        close(command)
        offsets[half_hour] = zone_seconds(zone)
    }
    return offsets[half_hour]
}

# Returns the seconds in a duration of Go at the start of a text, such as 1m2.5s.
function duration(text,    unit) {
    if (!match(text, /^[0-9.]+/)) return 0
    unit = substr(text, RLENGTH + 1, 2)
    if (unit == "ms") return text / 1000
    if (unit ~ /^s/) return text + 0
    if (unit ~ /^[hm]/) return text * (unit ~ /^h/ ? 3600 : 60) + duration(substr(text, RLENGTH + 2))
    return text / (unit == "ns" ? 1e9 : 1e6)
}
