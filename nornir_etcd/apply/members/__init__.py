"""Changes the membership and the leader of a cluster, and clears the hosts of removed members.

A membership request may time out and still take effect. So every change first reads the member list, and can be
repeated safely. For example, if the answer to MemberAdd is lost, `add_learner` finds the learner in the list and
returns its ID.

Begin with `change`. `clear` removes a member's files, and `leader` transfers the leadership.
"""
