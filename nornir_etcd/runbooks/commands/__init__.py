"""The implementation of each command: its `Command`, and the readings, questions and sequences that it names.

The engine knows no command, so everything specific to one is declared here. `NAME_command` in `NAME.py` builds the
`Command`, and contacts no host. It takes an argument of the command by its name if it uses that argument itself. If
only a planner or an action does, it takes their input, whose fields are filled from the arguments of the same names.
The `Command` must have every input that its planners and actions require.

For example, `deploy_command` names the planner `plan_deploy`. That planner adds new hosts with the planner of `members
apply`, so `deploy` also declares the input `Removal`, although it has no option for it. Begin reading in `deploy.py`.
"""
