"""Runs the runbooks that users write with `@runbook`.

A user's task may do anything to a host, so this package cannot plan it. Instead, it surrounds the task with the
precautions of a command: the cluster is locked, members are disturbed one at a time, and after a failure nothing more
is changed. For example, this runbook reboots all hosts without losing the quorum:

    @runbook
    def reboot_all(run):
        for member in run.one_at_a_time():
            member.reboot()

Begin reading in `run` and `decorator`, which are the public interface. `sequence` calls the user's function, `session`
keeps its state, `turns` guards each member's turn, and `nodes` drains its Kubernetes node. `planned` runs a command
piece by piece, in the `order` of its tasks, and `files/` finds the workspace's file that takes the place of a command.
"""
