"""Runs the functions that have `@runbook`: the packaged files of the commands, and those that users write.

A user's task may do anything to a host, so this package cannot plan it. Instead, it surrounds the task with the
precautions of a command: the cluster is locked, members are disturbed one at a time, and after a failure nothing more
is changed. For example, this runbook reboots all hosts without losing the quorum:

    @runbook
    def reboot_all(run):
        for member in run.one_at_a_time():
            member.reboot()

Begin reading in `run` and `decorator`, which are the public interface. `sequence` calls the function, `session`
keeps its state, `turns` guards each member's turn, and `nodes` drains its Kubernetes node. `planned` runs a command as
far as the runbook's names ask for it, which `order` decides, and `undone` reports the rest. `files/` loads the file
that a command runs.
"""
