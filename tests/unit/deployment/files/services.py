"""These helpers build etcd services as a host shows them: a unit with its drop-ins and the files that it reads."""

from __future__ import annotations

from nornir_etcd.deployment.files import unit

UNIT = "/etc/systemd/system/etcd.service"
DROP_IN = f"{UNIT}.d/override.conf"
VARIABLES = "/etc/default/etcd"
CONFIG = "/etc/etcd/etcd.yml"
ETCD = "/usr/bin/etcd"
RELEASE = "3.5.16"
READS = f"EnvironmentFile=-{VARIABLES}"
SET = {VARIABLES: '#[Member]\nETCD_NAME="m1"\n#ETCD_WAL_DIR=""\nETCD_DATA_DIR="/data"\n'}
YAML = {CONFIG: "name: m1\ndata-dir: /data\n"}
FLAGS = "--name m1 --data-dir=/data"


def service(command: str, *lines: str, files: dict[str, str] | None = None, program: str = "") -> str:
    """Return the text of a service as a host shows it."""
    content = "\n".join(["[Service]", *lines, f"ExecStart={command}", "Restart=always", ""])
    return unit.join_parts({UNIT: content, **(files or {}), ETCD: program or f"etcd Version: {RELEASE}\n"})


SHAPES = {
    "Debian and Ubuntu": service(
        f"{ETCD} $DAEMON_ARGS",
        *("Environment=DAEMON_ARGS=", "Environment=ETCD_NAME=%H", "Environment=ETCD_DATA_DIR=/data"),
        "EnvironmentFile=-/etc/default/%p",
        files={VARIABLES: '## only comments\n# ETCD_NAME="x"\n'},
        program=f"etcd Version: {RELEASE}\n# specifiers H=m1 l=m1 m=1\n",
    ),
    "RHEL and Fedora": service(f'/bin/bash -c "GOMAXPROCS=$(nproc) {ETCD}"', READS, files=SET),
    "SUSE": service(f"{ETCD} $ETCD_OPTIONS", READS, files={VARIABLES: f'{SET[VARIABLES]}ETCD_OPTIONS=""\n'}),
    "Arch": service(ETCD, READS, files=SET),
    "the Hard Way": service(f"{ETCD} \\\n  --name m1 \\\n  --client-cert-auth \\\n  --data-dir=/data"),
    "Pigsty": service(ETCD, READS, "User=etcd", files={VARIABLES: SET[VARIABLES].replace("\n", "\r\n")}),
    "Patroni": service(f"{ETCD} --config-file {CONFIG}", files=YAML),
    "one dash": service(f"{ETCD} -config-file={CONFIG} --name=ignored", files=YAML),
    "file in a variable": service(ETCD, READS, files={VARIABLES: f"ETCD_CONFIG_FILE={CONFIG}\nETCD_NAME=x\n", **YAML}),
    "file in the arguments": service(
        f"{ETCD} $A", READS, files={VARIABLES: f"A='--config-file \"{CONFIG}\"'\n", **YAML}
    ),
    "file in a shell": service(f"/bin/sh -c 'exec {ETCD} --config-file {CONFIG}'", files=YAML),
    "relative file": service(f"{ETCD} --config-file ./etcd.yml", "WorkingDirectory=/etc/etcd/", files=YAML),
    "env": service(f"/usr/bin/env GOGC=50 etcd {FLAGS}"),
    "priorities": service(f"/usr/bin/nice -n -10 ionice -c best-effort -n0 chrt -f 10 {ETCD} {FLAGS}"),
    "processors": service(f"/usr/bin/taskset -c 0-3,8 /usr/bin/numactl --interleave=all {ETCD} {FLAGS}"),
    "nice in a shell": service(f"/bin/sh -e -c 'exec nice -n 5 {ETCD}'", READS, files=SET),
    "variables": service(f"{ETCD} --name ${{N}} --data-dir=${{D}}/data $NONE", "Environment=N=m1 D="),
    "named process": service(f"@{ETCD} my-etcd {FLAGS}"),
    "drop-in": service("/opt/start.sh", files={DROP_IN: f"[Service]\nExecStart=\nExecStart={ETCD} {FLAGS}\n"}),
    "comment about Docker": service(f"{ETCD} {FLAGS}", "# was: docker run -v /a:/data etcd"),
}
