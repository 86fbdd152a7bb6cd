"""The section of the Python API about users' checks. It lists less than the classes have: the rest is internal."""


def section() -> str:
    """Return the section. A test checks that each name in it exists."""
    return """
## Your own checks

`@check.member(code, reads, worst)` declares a function that gets a `Check` and a `MemberState`, once for each member.
`@check.cluster(code, reads, worst)` declares one that gets only a `Check`. It returns a finding, or yields several.
[Extend nornir-etcd](../python/extend.md) has an example.

| argument | accepts |
| --- | --- |
| `code` | a stable name, such as `acme.revisions` |
| `reads` | `"endpoint"`, or `"host"` if it needs SSH: `--no-ssh` then skips it |
| `worst` | its highest severity: `"advice"`, `"warning"` or `"critical"` |
| `rule=`, `settings=` | the source of the rule and the variables that it uses, for `nornir-etcd checks` |

### Check

| `Check` | meaning |
| --- | --- |
| `ok(message)`, `unknown(reason)` | return a finding; keyword arguments become its evidence |
| `advice(message, remedy)`, `warning(message, remedy)`, `critical(message, remedy)` | the same, with a remedy |
| `plural(verb)` | returns the check for a message that begins with a verb, given in the plural: `"are"` for `is down` |
| `measuring(measure)` | returns the check for a message with figures: members with the same measure share a line |
| `require(value)` | returns a value that was read; if it is unknown, the check ends with the finding `unknown` |
| `status(member)` | `require` for the member's status |
| `state` | the cluster: its `name`, `members`, `leader`, and the names in `healthy` |

### MemberState

A value that is marked with † may be unknown, so pass it to `check.require`.

| `MemberState` | meaning |
| --- | --- |
| `name`, `address`, `client_url`, `peer_url` | as in the inventory |
| `settings` | its variables, such as `settings.etcd_data_dir` |
| `status` | `None` if it does not answer; otherwise `version`, `member_id`, `leader`, `revision`, `db_size`, `db_size_in_use`, `raft_term`, `raft_index`, `is_learner`, `errors` |
| `entry` | its entry in etcd's member list, or `None`: `id`, `name`, `peer_urls`, `client_urls`, `is_learner` |
| `endpoint.read_seconds` †, `endpoint.alarms` †, `endpoint.members` †, `endpoint.auth` † | its answers: the time of a read, alarms, member list, whether authentication is on |
| `endpoint.served_client` †, `endpoint.served_peer` † | the certificates on its ports, in PEM |
| `flags` †, `flag(name)` | the flags of etcd by name, without dashes; one of them, or an empty text |
| `definition` | the text of its manifest or unit, or `None` |
| `host.error` | why its host could not be read, or `None` |
| `host.hostname`, `host.clock`, `host.files` | its name, its time, and `mode`, `owner` and `size` of etcd's files by path |
| `host.container` | its newest container, or `None`: `id`, `running`, `attempt` |
| `has_data`, `is_surely_down` | whether its host shows that it has data, and that it serves nobody |
"""  # noqa: E501 - rows of tables
