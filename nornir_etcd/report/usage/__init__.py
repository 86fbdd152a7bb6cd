"""What fills a database: how it is counted, what to do about it, and how it is shown."""
