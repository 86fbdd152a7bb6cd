"""What a report contains. The formats take these models; `report.model` offers them to programs."""
