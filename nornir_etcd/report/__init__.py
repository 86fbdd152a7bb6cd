"""The report of a run: its data model, and one module for each output format.

People, CI systems and monitoring all need the result of a run, each in another format, and they must not disagree. So
every format is computed from the same data, and never asks a host. A report that is read back from JSON can be shown
again in any format.

>>> from nornir_etcd.report.model import ClusterReport, Finding
>>> finding = Finding(code="member.unstarted", severity="critical", subject="cp-1", message="not started")
>>> cluster = ClusterReport(name="shop", outcome="checked", members=[], findings=[finding])
>>> cluster, cluster.exit_code
(<ClusterReport shop critical: cp-1: not started>, 1)

Begin reading at `data/`, which has the fields, and `model`, which has the classes that programs get. `problems` and
`summary` decide what a report says first and last. The formats are `console`, `html`, `markdown`, `json_text`, `junit`
and `prometheus`.

These modules do I/O on the controller:

- `outputs` writes report files, for --output and `Report.save`, and loads the formats of other packages.
- `events` logs events, and appends them to the file of --events.
- `metrics_folder` reads the other .prom files in the folder of an output file.
- `html` reads its templates from this package.
- `console` and `catalogue` print on stdout.
"""

import sys

# Only notebooks need HTML for every report, and that format loads jinja2.
if "IPython" in sys.modules:
    from nornir_etcd.report.html import draw_in_notebooks

    draw_in_notebooks()
