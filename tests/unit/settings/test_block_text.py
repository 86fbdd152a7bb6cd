"""A variable may be written as a YAML block. A line break that cannot be accepted is named."""

import pytest
import yaml

from nornir_etcd.settings.load import NAMES
from tests.mentions import Mentions
from tests.unit.settings.hosts import load, problems

DEFAULTS = load()


@pytest.mark.parametrize("name", [name for name in NAMES if isinstance(getattr(DEFAULTS, name), str | int)])
def test_a_final_line_break_is_ignored(name):
    value = getattr(DEFAULTS, name)
    assert getattr(load(**{name: f"{value}\n"}), name) == value


def test_blocks_work_in_references_lists_and_mappings():
    settings = load(
        **yaml.safe_load("""
        release: >
          3.5.30
        etcd_version: |
          {{ release }}-0
        names: [a.example.com]
        etcd_extra_sans: >
          {{ names }}
        etcd_extra_args:
          log-level: |+
            debug

        etcd_client_certificates:
          - >
            /etc/client.pem
        """)
    )
    assert (settings.etcd_version, settings.etcd_extra_sans) == ("3.5.30-0", ("a.example.com",))
    assert settings.etcd_extra_args == {"log-level": "debug"}
    assert settings.etcd_client_certificates == ("/etc/client.pem",)


@pytest.mark.parametrize("style", [">", "|", ">-", "|+"])
def test_the_reason_of_a_waiver_may_have_several_lines(style):
    text = f"- code: >\n    ca.shared\n  reason: {style}\n    planned for\n    May.\n\n    Ask Kim.\n"
    for value in (yaml.safe_load(text), text):
        (waiver,) = load(etcd_waivers=value).etcd_waivers
        assert (waiver.code, waiver.reason) == ("ca.shared", "planned for May. Ask Kim.")


@pytest.mark.parametrize(
    "data",
    [
        {"etcd_data_dir": "/var/lib/\netcd\n"},
        {"etcd_data_dir": f"/{'a' * 100}\n/{'b' * 100}"},
        {"etcd_deploy_mode": "sys\ntemd"},
        {"etcd_extra_args": {"log-outputs": "a\nb\n"}},
        {"etcd_extra_sans": ["a\nb"]},
    ],
)
def test_any_other_line_break_is_named(data):
    (line,) = problems(**data)
    assert line == Mentions(*data, "line break")


def test_the_lines_of_a_list_are_not_blamed_for_a_wrong_item():
    (line,) = problems(etcd_extra_sans="a.example.com\n!\n")
    assert line == Mentions("'!'", without=["line break"])
