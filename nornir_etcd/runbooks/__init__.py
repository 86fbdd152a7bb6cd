"""The commands, as the functions that users call. Begin reading in `deploy.py`.

`NAME.py` declares a command and its options: the command line builds its help and its parser from the function's
signature and docstring, and finds a new file by itself. `commands/NAME.py` describes what the command does. That file
is only imported for a call, because `--help` must be quick, and so must not load Nornir.

For example, `recover(nr, hosts="master-1", write_again=False)` does three things:

1. It calls `recover_command`, which returns a `Command`. That function takes the planner's input `Recovery`, whose
   field `write_again` gets the argument of the same name.
2. It puts `hosts`, which means the same for all commands, into the field of that name in `RunOptions`.
3. It passes both to the engine, and returns the engine's report.

`custom/` runs the runbooks that users write.
"""
