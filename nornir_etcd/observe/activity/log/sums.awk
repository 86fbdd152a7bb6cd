# Adds up events in rows. A group has the rows of one kind in one part of the period, one for each key and client.
# Each group has limits of its own, so small requests never displace large reads. A limit costs detail, but no event.

BEGIN {
    ROWS_PER_LEVEL = 200
    PRINTED_ROWS_PER_GROUP = 16
    MAX_PRINTED_ROWS = 12000
    # Each level of detail keeps this many folders of a key. From `LEVEL_WITHOUT_CLIENT` on, the client is dropped.
    LEVELS = split("4 3 2 2 1 0", FOLDERS, " ")
    LEVEL_WITHOUT_CLIENT = 4
}

function add(kind, time, seconds, key, bytes, keys, client,    part, group, row, level) {
    part = int((time - since) / part_seconds)
    if (part != current_part) print_parts_from(part + 2)
    current_part = part
    group = part "\t" kind
    row = group "\t" client "\t" key
    if (!(row in occurrences) && (level = int(group_rows[group] / ROWS_PER_LEVEL)))
        row = coarse_row(group, client, key, level < LEVELS ? level : LEVELS)
    group_seconds[group] += seconds
    group_bytes[group] += bytes
    add_to_row(group, row, time, time, 1, seconds, seconds, bytes, keys)
}

function add_to_row(group, row, first, last, count, seconds, longest, bytes, keys) {
    if (!(row in occurrences)) {
        group_rows[group]++
        group_of[row] = group
        first_at[row] = first
    }
    if (first < first_at[row]) first_at[row] = first
    if (last > last_at[row]) last_at[row] = last
    if (longest > longest_seconds[row]) longest_seconds[row] = longest
    occurrences[row] += count
    sum_seconds[row] += seconds
    sum_bytes[row] += bytes
    sum_keys[row] += keys
}

function coarse_row(group, client, key, level,    folders, size, slash) {
    size = 1
    for (folders = FOLDERS[level] + 0; folders && (slash = index(substr(key, size + 1), "/")); folders--) size += slash
    return group "\t" (level < LEVEL_WITHOUT_CLIENT ? client : "") "\t" (size > 1 ? substr(key, 1, size) : "")
}

function print_parts_from(part,    group, finished) {
    split("", finished)
    for (group in group_rows) if (group + 0 >= part) finished[group] = 1
    for (group in finished) print_group(group)
}

function print_group(group,    level, rows, row) {
    for (level = 1; level <= LEVELS && group_rows[group] > PRINTED_ROWS_PER_GROUP; level++)
        merge_minor_rows(group, level)
    split("", rows)
    for (row in group_of) if (group_of[row] == group) rows[row] = 1
    for (row in rows) {
        printf "events\t%s\t%.6f\t%.6f\t%.0f\t%.6f\t%.6f\t%.0f\t%.0f\n", row, first_at[row], last_at[row], \
            occurrences[row], sum_seconds[row], longest_seconds[row], sum_bytes[row], sum_keys[row]
        printed_rows++
        delete_row(group, row)
    }
    delete group_rows[group]
}

# A row with a large share of its group's time or bytes keeps its key and its client.
function merge_minor_rows(group, level,    rows, row, columns, target) {
    split("", rows)
    for (row in group_of) {
        if (group_of[row] != group || sum_seconds[row] * PRINTED_ROWS_PER_GROUP > group_seconds[group]) continue
        if (sum_bytes[row] * PRINTED_ROWS_PER_GROUP <= group_bytes[group]) rows[row] = 1
    }
    for (row in rows) {
        split(row, columns, "\t")
        target = coarse_row(group, columns[3], columns[4], level)
        if (target == row) continue
        add_to_row(group, target, first_at[row], last_at[row], occurrences[row], sum_seconds[row], \
            longest_seconds[row], sum_bytes[row], sum_keys[row])
        delete_row(group, row)
    }
}

function delete_row(group, row) {
    group_rows[group]--
    delete group_of[row]
    delete first_at[row]
    delete last_at[row]
    delete occurrences[row]
    delete sum_seconds[row]
    delete longest_seconds[row]
    delete sum_bytes[row]
    delete sum_keys[row]
}
