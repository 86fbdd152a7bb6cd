"""Lays out the treemap of a database: a rectangle for each resource and each namespace in it, sized by bytes."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.report.figures import size
from nornir_etcd.report.usage.model import OTHER, Share, UsageReport
from nornir_etcd.report.usage.text import growth, percent

WIDTH = 1200
HEIGHT = 520
COLOURS = 9
LINE = 17
LETTER_PIXELS = 7.4
MARGIN = 7
GAP_PIXELS = 2
"""In pixels: a line's height, a letter's average width, the margin before a text, and the gap around a resource."""
HEADING_PIXELS = 26
MIN_LETTERS = 6


class Box(NamedTuple):
    """A rectangle."""

    x: float
    y: float
    width: float
    height: float


class Tile(NamedTuple):
    """A resource or a namespace in the treemap.

    Attributes:
        box: the tile's position and size.
        look: the tile's CSS classes.
        title: the full description, for a tooltip.
        lines: the lines of text that fit into the tile.
        previous_fraction: the fraction of the tile that previous revisions take, from 0 to 1.
    """

    box: Box
    look: str
    title: str
    lines: list[str]
    previous_fraction: float


def squarify(sizes: Sequence[int], box: Box) -> list[Box]:
    """Divide a box into rectangles whose areas match `sizes`, each as square as possible.

    The algorithm is from Bruls, Huizing and van Wijk, "Squarified Treemaps".

    Args:
        sizes: the sizes, all above 0, and the largest first.
        box: the rectangle to divide, with an area above 0.
    """
    boxes: list[Box] = []
    while unplaced := sizes[len(boxes) :]:
        x, y, width, height = box
        long = max(width, height)
        short = min(width, height)
        count = 1
        shape = long / short / sum(unplaced)
        while count < len(unplaced) and _worst_aspect_ratio(unplaced[: count + 1], shape) <= _worst_aspect_ratio(
            unplaced[:count], shape
        ):
            count += 1
        thickness = long * sum(unplaced[:count]) / sum(unplaced)
        left = long * sum(unplaced[count:]) / sum(unplaced)
        start = 0.0
        for part in unplaced[:count]:
            length = short * part / sum(unplaced[:count])
            boxes.append(
                Box(x, y + start, thickness, length) if width >= height else Box(x + start, y, length, thickness)
            )
            start += length
        box = Box(x + thickness, y, left, height) if width >= height else Box(x, y + thickness, width, left)
    return boxes


def _worst_aspect_ratio(row: Sequence[int], shape: float) -> float:
    """Return the worst aspect ratio of the boxes for these sizes, if they form a row along the shorter side."""
    ratios = (shape * sum(row) ** 2 / part for part in row)
    return max(max(ratio, 1 / ratio) for ratio in ratios)


def treemap(usage: UsageReport) -> Iterator[Tile]:
    """Yield the tile of each resource, followed by the tiles of the namespaces that are drawn on it."""
    resources = [resource for resource in usage.resources if resource.total_size]
    boxes = squarify([resource.total_size for resource in resources], Box(0, 0, WIDTH, HEIGHT))
    for number, (resource, (x, y, width, height)) in enumerate(zip(resources, boxes, strict=True)):
        if min(width, height) <= 2 * GAP_PIXELS:
            continue
        box = Box(x + GAP_PIXELS, y + GAP_PIXELS, width - 2 * GAP_PIXELS, height - 2 * GAP_PIXELS)
        colour = "rest" if resource.name == OTHER else f"colour-{number % COLOURS}"
        shares = [share for share in resource.namespaces if share.total_size]
        tile = _tile(resource, resource.name, box, f"resource {colour}", usage)
        if not any(share.name for share in shares) or min(box.width, box.height) < 2 * HEADING_PIXELS:
            yield tile
            continue
        figures = f"{_size_text(resource, usage)} · {percent(resource.total_size, usage.total.total_size)}"
        headings = (f"{resource.name} · {figures}", f"{resource.name} · {_size_text(resource, usage)}")
        heading = next((text for text in headings if _fit_lines([text], box) == [text]), resource.name)
        yield tile._replace(lines=_fit_lines([heading], box), previous_fraction=0)
        inside = Box(
            box.x + GAP_PIXELS,
            box.y + HEADING_PIXELS,
            box.width - 2 * GAP_PIXELS,
            box.height - HEADING_PIXELS - GAP_PIXELS,
        )
        for share, part in zip(shares, squarify([share.total_size for share in shares], inside), strict=True):
            name = f"{resource.name} in {share.name}" if share.name else f"{resource.name} without a namespace"
            yield _tile(share, name, part, f"namespace {colour}", usage)


def _tile(share: Share, name: str, box: Box, look: str, usage: UsageReport) -> Tile:
    title = f"{name}: {share.key_count:,} {'key' if share.key_count == 1 else 'keys'}, {size(share.size)}"
    if share.former_size:
        title += f"; former revisions: {'about ' if usage.is_estimated else ''}{size(share.former_size)}"
    if added := growth(share):
        title += f"; growth: {added}"
    lines = _fit_lines([share.name or "no namespace", _size_text(share, usage)], box)
    return Tile(Box(*(round(side, 1) for side in box)), look, title, lines, share.former_size / share.total_size)


def _size_text(share: Share, usage: UsageReport) -> str:
    return f"{'~' if usage.is_estimated and share.former_size else ''}{size(share.total_size)}"


def _fit_lines(lines: Sequence[str], box: Box) -> list[str]:
    """Return the lines that fit into a box. The first line is shortened if needed; other long lines are dropped."""
    letters = int((box.width - 1.5 * MARGIN) / LETTER_PIXELS)
    rows = int((box.height - MARGIN) / LINE)
    first = lines[0] if len(lines[0]) <= letters else f"{lines[0][: letters - 1]}…"
    if letters < min(MIN_LETTERS, len(lines[0])) or rows < 1:
        return []
    return [first, *(line for line in lines[1:rows] if len(line) <= letters)]
