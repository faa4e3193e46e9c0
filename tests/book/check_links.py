"""Checks a built book: python3 tests/book/check_links.py FOLDER

Every link, anchor, picture, script and style sheet must exist inside the folder. Only a link may name another host.
"""

import os
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The IDs of a page, and the addresses that its elements name."""

    def __init__(self, path):
        super().__init__()
        self.ids, self.addresses = set(), set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        for name, value in attributes:
            if name == "id":
                self.ids.add(value)
            elif name in ("href", "src"):
                self.addresses.add((tag, value))


def problem(pages, book, path, tag, address):
    """Returns what is wrong with an address on the page at `path`, if anything."""
    url = urlsplit(address)
    if url.scheme or url.netloc:
        return None if tag == "a" else "is loaded from another host"
    target = Path(os.path.normpath(path.parent / unquote(url.path))) if url.path else path
    if target not in pages and not (target.is_relative_to(book) and target.is_file()):
        return "is not a file of the book"
    if url.fragment and target in pages and unquote(url.fragment) not in pages[target].ids:
        return "names no heading of that page"
    return None


def main():
    book = Path(sys.argv[1]).resolve()
    pages = {path: Page(path) for path in sorted(book.rglob("*.html"))}
    if book / "index.html" not in pages:
        sys.exit(f"{book} is not a book; run `mdbook build book`")
    addresses = [(path, *address) for path, page in pages.items() for address in sorted(page.addresses)]
    problems = [
        f"{path.relative_to(book)}: {address} {found}"
        for path, tag, address in addresses
        if (found := problem(pages, book, path, tag, address))
    ]
    print(*problems, f"book: {len(pages)} pages, {len(addresses)} addresses, {len(problems)} broken", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
