"""The text of files for Nornir and Ansible. It depends on ruamel.yaml, so `.ci/ranges` runs this."""

import yaml

from nornir_etcd.util import yaml_document, yaml_writer


def test_hosts_and_their_keys_keep_their_order() -> None:
    hosts = {"west": {"port": 22, "hostname": "a"}, "east": {"hostname": "b"}}
    assert yaml_writer.document(hosts) == "west:\n  port: 22\n  hostname: a\neast:\n  hostname: b\n"


def test_the_variables_of_a_play_mean_the_same_to_ansible_in_their_own_file() -> None:
    text = """{a: "no", b: no, c: '1:30', d: 0644, e: "0644", "on": 1e3}"""
    written = yaml_writer.dump_round_trip(yaml_document.load(text, "play", "rt"))
    assert yaml.safe_load(written) == yaml.safe_load(text)
