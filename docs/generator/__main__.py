"""Write the pages of docs/reference: `python -m docs.generator`."""

from __future__ import annotations

from docs.generator import REFERENCE, ROOT, generated, page_modules


def main() -> None:
    """Write each page that differs from the code, and print its path."""
    REFERENCE.mkdir(exist_ok=True)
    for file_name in page_modules():
        path = REFERENCE / file_name
        text = generated(file_name)
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            path.write_text(text, encoding="utf-8")
            print(path.relative_to(ROOT))


if __name__ == "__main__":
    main()
