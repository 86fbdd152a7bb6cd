"""Shows sizes in the messages about disk space."""


def mib(count: float) -> str:
    """Return a number of bytes in MiB, so that those in one message can be compared."""
    return f"{count / 2**20:.{0 if count >= 100 * 2**20 else 1}f} MiB"
