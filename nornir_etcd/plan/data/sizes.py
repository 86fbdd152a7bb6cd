"""Shows sizes in the messages about disk space."""


def mib(count: float) -> str:
    """Return a size as text, always in MiB, so that the sizes in one message are easy to compare."""
    return f"{count / 2**20:.{0 if count >= 100 * 2**20 else 1}f} MiB"
