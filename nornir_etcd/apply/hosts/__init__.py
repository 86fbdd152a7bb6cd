"""Tasks for the host itself, not for its member: a command, and a reboot."""
