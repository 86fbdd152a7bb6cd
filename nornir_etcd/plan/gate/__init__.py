"""The one gate: may this member be disturbed now? `dangers.objections` answers, for every command."""
