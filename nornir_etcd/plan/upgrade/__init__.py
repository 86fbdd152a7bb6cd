"""Plans a version change: its obstacles, its path over several releases, and the rollback."""
