"""Inventories of Ansible's, as people have them, read by Ansible itself."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import AnsibleMember, load_members
from nornir_etcd.ansible.nornir_inventory import inventory_files, omission_notes, ssh_config
from nornir_etcd.ansible.proxy_command import DROPPED_PROXY_NOTE
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions
from tests.unit.program import run

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_etcd.ansible.members import ConvertedInventory

pytestmark = pytest.mark.contract
DATA = Path(__file__).parents[1] / "data" / "ansible"
ONE = "[etcd]\nm1 ansible_host=10.0.0.1\n"
VAULT = "$ANSIBLE_VAULT;1.1;AES256\n"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where Ansible is started."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


def written(files: Mapping[str, str]) -> list[Path]:
    """Write an inventory, and return the path of its first file."""
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text, encoding="utf-8")
    return [Path(next(iter(files)))]


def resolved(carried: ConvertedInventory, host: str) -> dict[str, Any]:
    """The variables of a member as Nornir resolves them: host, then groups in their order."""
    member = carried.members[host]
    found: dict[str, Any] = {}
    for layer in (member.data, *(carried.groups.get(name, {}) for name in member.groups)):
        found = dict(layer) | found
    return found


def refused(files: Mapping[str, str], *more: Path, **options: Any) -> tuple[str, ...]:
    """The lines in which an inventory is refused."""
    with pytest.raises(InventoryError) as caught:
        load_members([*written(files), *more], **options)
    assert not [line for line in caught.value.problems if "\n" in line]
    return caught.value.problems


def test_kubesprays_members_are_reached_at_one_address_and_listen_at_another() -> None:
    carried = load_members([DATA / "kubespray" / "inventory.ini"])
    assert {name: one.connection.hostname for name, one in carried.members.items()} == {
        "node1": "198.51.100.12",
        "node2": "198.51.100.13",
        "node3": "198.51.100.14",
    }
    assert [resolved(carried, name)["etcd_address"] for name in carried.members] == [
        "10.3.0.1",
        "10.3.0.2",
        "10.3.0.33",
    ]
    assert resolved(carried, "node1")["bin_dir"] == "/usr/local/bin"
    one = "m1 ansible_host=198.51.100.1 ip=10.3.0.1"
    other = "m2 ansible_host=198.51.100.2 ip='{{ ansible_host }}'"
    plain = load_members(written({"hosts": f"[etcd]\n{one}\n{other}\n"}))
    assert [resolved(plain, name) for name in ("m1", "m2")] == [{"etcd_address": "10.3.0.1"}, {}]
    assert plain.notes == ()


def test_a_variable_is_set_for_the_group_whose_hosts_all_have_it() -> None:
    inventory = (
        "[etcd:children]\none\ntwo\n[one]\na1\na2\n[two]\nb1\nb2 etcd_cert_days=90\n[one:vars]\ndeploy_name=one\n"
    )
    files = {"hosts": inventory + "[two:vars]\ndeploy_name=two\n", "group_vars/all.yml": "etcd_data_dir: /data\n"}
    carried = load_members(written(files))
    assert carried.groups == {
        "etcd": {"etcd_data_dir": "/data"},
        "one": {"deploy_name": "one"},
        "two": {"deploy_name": "two"},
    }
    assert carried.members["b2"].data == {"etcd_cert_days": 90}
    assert [one.groups for one in carried.members.values()] == [["one", "etcd"]] * 2 + [["two", "etcd"]] * 2


def test_ansible_renders_what_ansible_alone_knows_and_text_that_only_looks_like_jinja_stays_text() -> None:
    files = {
        "hosts": "[etcd]\nm1.example.com\nm2.example.com ansible_host='{{ ip }}' ip=192.0.2.2\n",
        "group_vars/etcd.yml": (
            "generate_certs_dir: '{{ inventory_dir }}/pki/{{ deploy_name }}'\ndeploy_name: x\n"
            "etcd_extra_sans: ['{{ inventory_hostname_short }}', \"{{ lookup('env', 'HOME') | basename | upper }}\"]\n"
            "ca_dir: '{{ kube_base_dir }}/certs'\netcd_initial_cluster_token: !unsafe '{{ token }}'\n"
        ),
    }
    carried = load_members(written(files))
    found = resolved(carried, "m2.example.com")
    assert carried.members["m2.example.com"].connection.hostname == "192.0.2.2"
    assert found["generate_certs_dir"] == f"{Path.cwd()}/pki/x"
    assert found["etcd_extra_sans"] == ["m2", Path.home().name.upper()]
    assert found["ca_dir"] == "/etc/kubernetes/certs", "kube_base_dir is a default of the role"
    assert found["etcd_initial_cluster_token"] == "{% raw %}{{ token }}{% endraw %}"  # noqa: S105 - no password


@pytest.mark.long
@pytest.mark.parametrize(
    "files",
    [
        {"hosts": ONE, "group_vars/all.yml": f"a: !vault |\n  {VAULT}  3636\n"},
        {"hosts": f"{ONE}[web]\nw1\n", "group_vars/web.yml": f"{VAULT}3636\n", "host_vars/w1.yml": f"{VAULT}36\n"},
        {"hosts": ONE, "group_vars/etcd.yml": "another_roles: '{{ not_defined }}'\n"},
        {"hosts.yml": "etcd:\n  hosts:\n    m1:\n      ansible_host: 10.0.0.1\t# tab\n"},
    ],
    ids=["vault", "others", "template", "tab"],
)
def test_what_no_member_needs_is_no_reason_to_refuse(files: Mapping[str, str]) -> None:
    carried = load_members(written(files))
    assert [one.connection.hostname for one in carried.members.values()] == ["10.0.0.1"]


@pytest.mark.long
def test_what_a_member_needs_and_ansible_cannot_resolve_is_refused_by_name() -> None:
    files = {
        "hosts": f"{ONE}m2\n",
        "group_vars/etcd.yml": f"ca_dir: '{{{{ nothing }}}}'\ndeploy_name: !vault |\n  {VAULT}  3636\n",
    }
    assert [line.partition(": ")[2][:12] for line in refused(files)] == ["deploy_name:"] * 2


@pytest.mark.parametrize(
    "name",
    ["ansible_host", *(pytest.param(one, marks=pytest.mark.long) for one in ("ansible_ssh_host", "ansible_user"))],
)
def test_a_login_variable_that_ansible_cannot_render_is_named_as_it_is_written(name: str) -> None:
    assert refused({"hosts": f"[etcd]\nm1 {name}='{{{{ nothing }}}}'\n"}) == (f"m1: {name}: 'nothing' is undefined",)


@pytest.mark.long
def test_a_password_that_cannot_be_looked_up_matters_only_if_secrets_are_carried_over() -> None:
    files = {"hosts": f"{ONE}[etcd:vars]\nansible_become_pass=\"{{{{ lookup('no.such.plugin', 'ops') }}}}\"\n"}
    carried = load_members(written(files), secrets=False)
    assert not [text for text in inventory_files(carried).values() if "lookup" in text or "not read" in text]
    assert Mentions("m1:", "etcd_sudo_password_env", "-K") in omission_notes(carried)
    assert refused(files) == ("m1: ansible_become_pass: it cannot be read",)


@pytest.mark.long
def test_a_password_for_sudo_in_the_environment_is_named() -> None:
    files = {"hosts": f"{ONE}[etcd:vars]\nansible_become_pass=\"{{{{ lookup('env', 'SUDO_PW') }}}}\"\n"}
    for secrets in (True, False):
        assert load_members(written(files), secrets=secrets).members["m1"].connection.sudo_password_env == "SUDO_PW"  # noqa: S105 - the name of a variable


def test_ansible_cfg_sets_the_user_the_key_and_the_jump_host() -> None:
    config = "[defaults]\nremote_user = ops\nprivate_key_file = ~/.ssh/cluster\n"
    config += "[ssh_connection]\nssh_args = -J gate.example\n"
    login = load_members(written({"hosts.ini": ONE, "ansible.cfg": config})).members["m1"].connection
    assert (login.username, login.proxy) == ("ops", "ssh -W '[%h]:%p' gate.example")
    assert login.extras["key_file"] == str(Path("~/.ssh/cluster").expanduser())


@pytest.mark.long
def test_the_output_settings_in_ansible_cfg_hide_no_value_and_log_no_password(folder: Path) -> None:
    config = "[defaults]\nlog_path = ansible.log\nbin_ansible_callbacks = True\ncallbacks_enabled = tree\n"
    config += "no_log = True\ncallback_result_format = yaml\n[callback_tree]\ndirectory = tree\n"
    login = load_members(written({"hosts": f"{ONE[:-1]} ansible_become_password=hunter2\n", "ansible.cfg": config}))
    assert login.members["m1"].connection.extras["secret"] == "hunter2"  # noqa: S105 - the point of the test
    assert {path.name for path in folder.iterdir()} == {"hosts", "ansible.cfg"}


@pytest.mark.long
def test_a_jump_host_by_hostvars_and_a_key_by_a_relative_path_are_found_from_anywhere(folder: Path) -> None:
    way = "ssh -i ../keys/cluster.pem -W %h:%p -q {{ hostvars['gate'].ansible_user }}@198.51.100.7"
    inventory = (
        f"{ONE}[gates]\ngate ansible_user=jump\n[etcd:vars]\nansible_ssh_common_args='-o ProxyCommand=\"{way}\"'\n"
    )
    files = inventory_files(
        load_members(written({"hosts": inventory.replace("['gate']", '["gate"]').replace('"gate"', '\\"gate\\"')}))
    )
    assert f"ProxyCommand ssh -i {folder.parent}/keys/cluster.pem -W %h:%p -q jump@198.51.100.7" in files["ssh_config"]


@pytest.mark.parametrize("secrets", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_secret_variable_in_a_proxy_command_is_neither_written_nor_shown(secrets: bool) -> None:
    ways = {
        "name": "gcloud compute start-iap-tunnel --access-token {{ gcp_token }} %h %p",
        "through": "{{ way }}",
        "login": "ssh -l {{ ansible_password }} -W %h:%p gate",
        "kept": "sshpass -p {{ gcp_token }} ssh -W %h:%p gate",
        "file": "ssh -i {{ token_file }} -W %h:%p gate",
    }
    lines = [f"{name} ansible_ssh_common_args='-o ProxyCommand=\"{way}\"'" for name, way in ways.items()]
    variables = "gcp_token=hunter2\nansible_password=hunter2\nway=ssh -l {{ gcp_token }} gate\ntoken_file=/k\n"
    carried = load_members(written({"hosts": "\n".join(["[etcd]", *lines, "[etcd:vars]", variables])}), secrets=secrets)
    assert {name: one.connection.proxy for name, one in carried.members.items()} == {
        **dict.fromkeys(["name", "through", "login"], ""),
        "kept": "sshpass -e ssh -W %h:%p gate",
        "file": "ssh -i /k -W %h:%p gate",
    }
    assert f"name, through, login: ansible_ssh_common_args: {DROPPED_PROXY_NOTE}" in omission_notes(carried)


@pytest.mark.parametrize(
    ("proxy", "written_as"),
    [
        ("./way %h %p", "{folder}/way %h %p"),
        ("exec bin/way %h", "exec {folder}/bin/way %h"),
        ("nc %h %p", "nc %h %p"),
        ("HOME=a/b nc %h %p", "HOME=a/b nc %h %p"),
        ("/usr/bin/nc -F none %h %p", "/usr/bin/nc -F none %h %p"),
    ],
)
def test_a_program_beside_the_inventory_is_found_from_the_workspace(proxy: str, written_as: str) -> None:
    login = Connection(hostname="192.0.2.1", proxy=proxy)
    assert f"ProxyCommand {written_as.format(folder=Path.cwd())}\n" in ssh_config(
        [AnsibleMember("m1", login, ["etcd"])]
    )


@pytest.mark.long
def test_a_playbook_counts_with_its_group_its_variables_and_its_login() -> None:
    carried = load_members([DATA / "playbook" / "inventory" / "hosts.ini"], DATA / "playbook" / "site.yml")
    assert carried.members["m1"].groups == ["etcd"]
    assert carried.members["m1"].connection.username == "admin"
    found = resolved(carried, "m1")
    assert (found["deploy_name"], found["etcd_cert_days"]) == ("production", 730)
    assert found["generate_certs_dir"] == f"{DATA}/playbook/certs/production"


@pytest.mark.long
@pytest.mark.parametrize("etcd", ["", "[etcd]\n"], ids=["missing", "empty"])
def test_an_inventory_without_members_is_refused_with_its_other_groups(etcd: str) -> None:
    (line,) = refused({"hosts": f"{etcd}[masters]\nm1\n"})
    assert line == Mentions("group etcd", "no hosts", "masters", "in group", lines=1)


@pytest.mark.long
def test_a_group_other_than_etcd_is_refused_if_etcd_has_other_hosts() -> None:
    assert refused({"hosts": "[masters]\nm1\n[etcd]\nm2\n"}, group="masters") == (
        Mentions("masters", "etcd", "different hosts"),
    )


@pytest.mark.long
def test_two_inventories_that_disagree_are_refused() -> None:
    inventory = "[etcd]\n{} ansible_host=192.0.2.1\n[etcd:vars]\ndeploy_name={}\n"
    second = written({"two": inventory.format("b1", "two")})
    found = refused({"one": inventory.format("a1", "one")}, *second)
    (line,) = found
    assert line == Mentions("a1: deploy_name:", "in one", "differs")


def test_no_secret_is_printed_or_written() -> None:
    secrets = "ansible_password=hunter2 ansible_become_pass=hunter2 ansible_private_key_passphrase=hunter2"
    files = {"hosts": f"[etcd]\nm1 {secrets} ansible_ssh_private_key_file=keys/id\nm2\n[other]\nhunter2\n"}
    carried = load_members(written(files))
    assert carried.members["m1"].connection.password == "hunter2"  # noqa: S105 - the point of the test
    assert "hunter2" not in f"{carried}{inventory_files(carried)}{omission_notes(carried)}"
    assert f"key_file: {Path.cwd()}/keys/id" in inventory_files(carried)["inventory/hosts.yaml"], (
        "from where Ansible is started"
    )


OWN_VARIABLES = """
rack: r1
room: {floor: 2, doors: [east, west], cooled: true}
label: "{{ rack }}-{{ inventory_hostname }}"
raw: !unsafe "{{ as it is }}"
kernel: "{{ ansible_facts.kernel }}"
motd: "{{ lookup('pipe', 'touch ran') }}"
etcd_verison: 3.5.16-0
db_password: plain
db: {login: ops, token: plain}
dsn: postgres://ops:plain@db/app
hook: "{{ chat }}"
"""


def test_a_workspace_gets_the_users_own_variables_and_no_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"hosts": ONE, "group_vars/etcd/a.yml": OWN_VARIABLES, "group_vars/etcd/b.yml": "chat: hunter2\nrack: r1\n"}
    inventory = written(files | {"opens": "sesame\n"})
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "opens")
    vault = Path(sys.executable).with_name("ansible-vault")
    assert run(str(vault), "encrypt", "--vault-password-file=opens", "group_vars/etcd/b.yml", cwd=Path.cwd()).code == 0
    carried = load_members(inventory, secrets=False)
    room = {"floor": 2, "doors": ["east", "west"], "cooled": True}
    assert resolved(carried, "m1") == {"rack": "r1", "room": room, "label": "r1-m1", "raw": "{{ as it is }}"}
    notes = "\n".join(omission_notes(carried))
    assert notes == Mentions("chat, db, db_password, dsn", "hook, kernel, motd", "etcd_verison", without="hunter2")
    assert not Path("ran").exists()
    assert resolved(load_members(inventory), "m1")["hook"] == "hunter2", "the plugin writes nothing"


def test_a_short_password_changes_no_other_value() -> None:
    """Ansible masks it wherever it occurs in its output."""
    carried = load_members(written({"hosts": "[etcd]\nm1 ansible_host=192.0.2.1 ansible_password='\"1\"'\n"}))
    assert carried.members["m1"].connection.password == "1"  # noqa: S105 - the point of the test
    assert "192.0.2.1" in inventory_files(carried)["inventory/hosts.yaml"]
