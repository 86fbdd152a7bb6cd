"""What an operator types instead of a command that cannot change the cluster.

Each public function for a command takes the expected and the observed state, and returns one line: the numbered steps,
or why none are safe yet.
"""
