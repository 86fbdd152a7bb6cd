"""What belongs to one call of a runbook, and how it reaches the threads of that call."""
