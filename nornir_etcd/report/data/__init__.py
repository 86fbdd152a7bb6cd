"""The pydantic models with the fields of a report.

`Report.print` and `Report.save` need the formats, and the formats need the report's fields. To avoid a cycle, the
fields stand here and import no format. For example, `to_markdown` takes a `ReportData`, and programs get its subclass
`report.model.Report`, which adds the methods.

Begin reading at `run`: a run has clusters, and a cluster has members, steps and findings.
"""
