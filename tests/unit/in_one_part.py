"""Lets a stand-in for `run_host_steps` also take the place of `run_in_parts`."""


def in_one_part(on_hosts):
    def run_in_parts(*arguments):
        on_hosts(*arguments)
        yield from ()

    return run_in_parts
