"""Shows the result of `diagnose`, which is a `DiagnosisReport` and a finding for each cause.

`text` has what all formats share. `console` lays it out for a terminal, and `metrics` for Prometheus. `chart` computes
the timeline on the axes of `scales`, and `page/diagnosis.html.j2` draws it.
"""
