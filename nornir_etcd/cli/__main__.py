"""The entry point of `nornir-etcd`. It installs the signal handlers before it imports the command line."""

from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt


def main() -> None:
    """Run `nornir-etcd`."""
    on_interrupt(UNCHANGED)
    from nornir_etcd.cli.main import main as run

    run()


if __name__ == "__main__":
    main()
