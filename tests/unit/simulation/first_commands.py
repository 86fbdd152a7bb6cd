"""The commands that a walk kills. Each function gives its command something to do, and returns its words."""

from tests.unit.simulation.harness import NEW

MODES = ("manifest", "systemd")


def restore(walk):
    walk.start_apiservers()
    return "restore"


def restore_called_off(walk):
    assert walk.type(restore(walk), last=("replace-data", walk.size)) == "killed"
    return "restore --abort"


def newest_write(host):
    return max((max(data.writes, default=-1) for data in (host.data, *host.replaced.values()) if data), default=-1)


def lose_quorum(walk):
    """Let a majority lose their data. The member that is left has all acknowledged writes, if any has."""
    hosts = [walk.site.hosts[member.name] for member in walk.cluster.members]
    hosts.sort(key=newest_write)
    for host in hosts[:-1]:
        host.process = host.data = None
        host.restored.clear()
        host.replaced.clear()
        host.removed.clear()
        host.remove(host.paths.defragmenting)


def recovery(walk):
    walk.start_apiservers()
    lose_quorum(walk)
    return "recover"


def move(walk):
    (mode,) = set(MODES) - {walk.settings["etcd_deploy_mode"]}
    walk.set(etcd_deploy_mode=mode)
    return "deploy"


def new_flag(walk):
    walk.set(etcd_snapshot_count=20000)
    return "deploy"


def rotation(_):
    return "certs rotate-ca"


def upgrade(walk):
    walk.set(etcd_version=NEW)
    return "upgrade"


def named_upgrade(_):
    return f"upgrade --to {NEW}"


def join(walk):
    walk.add_host()
    return "members apply"


def replacement(walk):
    leaving = f"master-{walk.random.randint(1, walk.size)}"
    words = join(walk)
    walk.set(leaving, etcd_member="absent")
    return words


def repair(walk):
    host = walk.site.hosts["master-1"]
    host.process = host.data = None
    return "members apply"


def defragmentation(walk):
    for host in walk.site.hosts.values():
        if host.data:
            host.data.is_fragmented = True
    return "maintain"


def endpoints(walk):
    walk.start_apiservers()
    return "apiservers"


FIRST = (restore, restore_called_off, recovery, move, new_flag, rotation, upgrade, named_upgrade)
FIRST += (join, replacement, repair, defragmentation, endpoints)
