"""etcd as a static Pod, which the kubelet starts when its manifest appears or changes."""

import posixpath
from collections.abc import Mapping

from nornir_etcd.deployment.files import config_file, pod_edit
from nornir_etcd.deployment.files.arguments import HiddenFlagsError, flag_name, parse_flags, variable_name
from nornir_etcd.deployment.files.pod import (
    Mount,
    command_and_args,
    comparable_pod,
    container_mounts,
    find_container,
    mappings_in,
    parse_pod,
    probed_hosts,
    wrapper_of,
)
from nornir_etcd.deployment.modes.base import ChangeableMode
from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.util import yaml_writer

TRUSTED_CA = "nornir-etcd/trusted-ca"
"""The annotation that identifies the CAs with which a Pod was started: the SHA-256 of `ca.pem` in etcd's folder. etcd
and the API server read their CAs only when they start, so a change must create a new Pod
(https://etcd.io/docs/v3.5/op-guide/security/)."""

_DAEMONS = {"docker": ("dockerd", "docker.service"), "containerd": ("containerd", "containerd.service")}
"""The process and the usual unit of each container runtime."""


class StaticPod(ChangeableMode):
    """The deploy mode in which the kubelet runs etcd as a static Pod. The base classes describe the methods."""

    mode = "manifest"
    other_mode = "systemd"
    template = "etcd.yaml.j2"
    noun = "manifest"
    run_noun = "container"
    is_run_by_kubelet = True

    title = "a static Pod"
    starter = "the kubelet"
    user = "root"
    find_process = ("static_pod_etcd",)
    start_log = "journalctl --unit=kubelet"
    start_remedy = "check the kubelet's log: the image was not pulled, or a folder that the Pod needs is missing"
    move_remedy = (
        "kubeadm still expects a static Pod: "
        "pass --etcd-upgrade=false to `kubeadm upgrade`, and move etcd back before `kubeadm join --control-plane`"
    )

    @property
    def file(self) -> str:
        return self.settings.etcd_manifest_path

    @property
    def folders(self) -> tuple[str, ...]:
        return (posixpath.dirname(self.file),)

    @property
    def runtime(self) -> Runtime:
        return runtime(self.settings.container_runtime)

    @property
    def boot_units(self) -> tuple[str, ...]:
        return ("kubelet.service", *_DAEMONS[self.settings.container_runtime])

    def crash_log(self, container: str) -> str:
        client = self.runtime.client
        return f"`{client} ps -a`, and `{client} logs` of the container before {container[:13]}"

    @property
    def stop_command(self) -> str:
        wait = f"while ss -Hltn sport = :{PEER_PORT} | grep -q .; do sleep 1; done"
        return f"mv {self.file} {self.stopped_file} && {wait}"

    @property
    def stopped_file(self) -> str:
        return self.kept("disabled")

    @property
    def start_command(self) -> str:
        return f"mv {self.stopped_file} {self.file}"

    def release_remedy(self, text: str) -> str:  # noqa: ARG002 - as in the base class
        return f"set `image: {self.settings.etcd_image}` in {self.file}"

    @property
    def disable_remedy(self) -> str:
        return f"move {self.file} out of its folder"

    @staticmethod
    def flags(text: str) -> dict[str, str]:
        etcd = find_container(parse_pod(text), "etcd")
        words = command_and_args(etcd)
        if wrapper := wrapper_of(words, "etcd"):
            raise HiddenFlagsError(f"etcd is started by {wrapper}")
        flags = parse_flags([word.replace("$$", "$") for word in words], _variables(text))
        if path := flags.get(config_file.FLAG):
            raise HiddenFlagsError(f"etcd reads its settings from {path}, which a kubelet does not watch")
        return flags

    @staticmethod
    def strict_flags(text: str) -> frozenset[str]:
        return frozenset(parse_flags(command_and_args(find_container(parse_pod(text), "etcd")), ()))

    @staticmethod
    def mounts(text: str) -> tuple[Mount, ...]:
        return container_mounts(parse_pod(text)["spec"], find_container(parse_pod(text), "etcd"))

    @staticmethod
    def has_host_network(text: str) -> bool:
        return bool(parse_pod(text)["spec"].get("hostNetwork"))

    @staticmethod
    def probed_hosts(text: str, port: int) -> tuple[str, ...]:
        return probed_hosts(find_container(parse_pod(text), "etcd"), port)

    @staticmethod
    def image(text: str) -> str:
        try:
            image = find_container(parse_pod(text), "etcd").get("image")
        except ValueError:
            return ""
        return image if isinstance(image, str) else ""

    @staticmethod
    def trusted_ca(text: str) -> str:
        lines = (line for line in text.splitlines() if line.strip().startswith(f"{TRUSTED_CA}:"))
        return next((line.partition(":")[2].strip(" '\"") for line in lines), "")

    @staticmethod
    def content(text: str) -> object:
        """Return the parsed Pod, because the kubelet compares Pods, not the text of their files."""
        return comparable_pod(text)

    @staticmethod
    def flag_word(value: object, name: str) -> str:
        """Return the flag as a YAML string. `$` is doubled, because the kubelet expands `$(NAME)` in a command."""
        return yaml_writer.quoted(f"--{name}={value}".replace("$", "$$"))

    def missing_safeguard(self, text: str, fingerprint: str) -> str:
        guard = {"path": f"{self.settings.etcd_data_dir}/member", "type": "Directory"}
        self.flags(text)
        if not any(volume.get("hostPath") == guard for volume in mappings_in(parse_pod(text)["spec"], "volumes")):
            missing = f"it has no hostPath volume of type Directory on {guard['path']}"
            return f"{missing}; without it a member without data would start under its old ID"
        if self.trusted_ca(text) != fingerprint:
            missing = f"it lacks the annotation {TRUSTED_CA}: " + "{{ trusted_ca | quote }}"
            return f"{missing}; without it a member would keep using CAs that were replaced"
        return ""

    @staticmethod
    def edited(text: str, flags: Mapping[str, str | None], image: str) -> str:
        """Return the edited manifest, but refuse to change a flag that an environment variable sets.

        Variables are not edited, and etcd does not start if it gets both a variable and its flag.
        """
        present = StaticPod.flags(text)
        names = {
            flag_name(str(variable.get("name")))
            for variable in mappings_in(find_container(parse_pod(text), "etcd"), "env")
        }
        if differing := [name for name in flags if name in names and flags[name] != present.get(name)]:
            raise ValueError(
                f"--{differing[0]} is set by the variable {variable_name(differing[0])}, which cannot be edited"
            )
        flags = {name: value for name, value in flags.items() if name not in names}
        return pod_edit.edited_manifest(text, flags=flags, annotations={}, image=image, name="etcd")

    def by_hand(self, text: str) -> str:  # noqa: ARG002 - as in the base class
        """Return the rollback command. It renames a copy into place, so the kubelet never reads half a manifest."""
        copy = f"{self.staging}/etcd.yaml"
        return f"cp {self.kept('former')} {copy} && mv {copy} {self.file}"


def _variables(text: str) -> list[str]:
    """Return the variables of etcd's container as NAME=VALUE. Empty variables count, as they override earlier ones."""
    variables = mappings_in(find_container(parse_pod(text), "etcd"), "env")
    return [f"{variable.get('name')}={variable.get('value') or ''}" for variable in variables]
