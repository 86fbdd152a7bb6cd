"""How users write numbers, sizes, durations and lists, in options, arguments and variables alike. Pure: no I/O."""
