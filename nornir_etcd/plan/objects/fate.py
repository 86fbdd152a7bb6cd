"""What can become of a deleted object, in plans and reports."""

from typing import Literal

ObjectState = Literal["deleted", "planned", "created", "written", "exists", "left-out", "unreadable", "refused"]
