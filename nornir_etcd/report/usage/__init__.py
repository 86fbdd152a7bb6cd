"""Database usage: which resources, namespaces and keys take the space, and what to do about them.

A database can have millions of keys, and their values include Secrets. So a usage report has sums and the names of a
few keys, but never a value, and its size does not grow with the number of keys. For example, the key
`/registry/secrets/shop/db` adds to the resource `secrets` and the namespace `shop`. If `shop` is not among the largest
namespaces, it is counted under "(other)".

Begin reading at `model`, then `tally`, which counts. `advice` adds what to do, and `text` and `treemap` show the
result.
"""
