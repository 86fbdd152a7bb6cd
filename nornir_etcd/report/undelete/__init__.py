"""Shows the Kubernetes objects in a report of `undelete`.

Deleting a namespace can remove thousands of objects, of which only a few need a decision. So the objects that need
attention always come first, and what several objects share is said once. For example, one Secret that was refused
stands above 500 ConfigMaps that came back, and these take one line.

Begin reading at `attention`, which labels the objects, then `outline`, which groups them for all formats.
"""
