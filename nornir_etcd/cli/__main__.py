"""Starts the command line. Ctrl-C already works while its modules load."""

from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt


def main() -> None:
    """Run `nornir-etcd`."""
    on_interrupt(UNCHANGED)
    from nornir_etcd.cli.main import main as run

    run()


if __name__ == "__main__":
    main()
