"""An mdBook preprocessor that adapts pages, which are written to be read in the repository, to the book.

- A link to a README.md leads to the index.html that mdBook makes of it.
- A file outside docs/ that a page links to becomes a page of the appendix, so that the book works offline.
- A link to a page for contributors leads to the section that says where those are, and names the file.
- The attributes `file=` and `on=` of a code block become its caption.
"""

import html
import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Chapter = dict[str, Any]

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
SUMMARY = (DOCS / "SUMMARY.md").read_text()
FOR_CONTRIBUTORS = "index.md#design-and-development"
# The folder of the appendix in the book. book.toml leaves it out of the search.
APPENDIX = Path("repository")
APPENDIX_TITLE = "Files from the repository"
# A code span, which only has to be skipped, or the target of a relative link with its closing parenthesis.
LINK = re.compile(r"`[^`]*`|(?<=\]\()(?P<path>[\w./@-]+)(?P<anchor>#[\w-]*)?\)")
FENCE = re.compile(r"(?P<indent> *)```(?P<language>\S*)(?P<attributes>.*)")
CAPTIONS = {"file": "File", "on": "On"}
# Other files, such as the large OpenAPI description, are shown without highlighting.
LANGUAGES = {".toml": "toml", ".yaml": "yaml", ".yml": "yaml", ".service": "ini", ".rs": "rust", ".py": "python"}


def main() -> None:
    """Reads the book from stdin, and writes the changed book to stdout."""
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    outside: list[Path] = []
    for chapter in chapters(book["items"]):
        chapter["content"] = adapted(chapter["content"], DOCS / chapter["path"], outside)
    # The loop also visits the files that these files add to the list.
    appendix = [appendix_chapter(file, outside) for file in outside]
    book["items"].append({"Chapter": appendix_index(sorted(appendix, key=lambda chapter: chapter["name"]))})
    json.dump(book, sys.stdout)


def chapters(items: list[Any]) -> Iterator[Chapter]:
    """Yields all chapters, including nested ones."""
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def place_in_book(file: Path) -> Path:
    """Returns the path that a file of the repository has in the book."""
    place = file.relative_to(DOCS) if file.is_relative_to(DOCS) else APPENDIX / file.relative_to(ROOT)
    if file.name == "README.md":
        return place.with_name("index.md")
    is_picture = file.suffix in (".png", ".svg")
    return place if is_picture or file.suffix == ".md" else place.with_name(f"{file.name}.md")


def is_for_contributors(file: Path) -> bool:
    """Whether a file is a page that stays out of the book."""
    if file.is_relative_to(DOCS):
        return file.suffix == ".md" and f"]({file.relative_to(DOCS)})" not in SUMMARY
    return file.suffix == ".md" and file not in (ROOT / "README.md", ROOT / "CHANGELOG.md", ROOT / "SECURITY.md")


def adapted(text: str, page: Path, outside: list[Path]) -> str:
    """Returns a page as the book needs it. Adds the files outside docs/ that it links to to `outside`."""

    def relink(link: re.Match[str]) -> str:
        if not link["path"]:
            return link[0]
        target = Path(os.path.normpath(page.parent / link["path"]))
        if not (target.is_relative_to(ROOT) and target.is_file()):
            sys.exit(f"error: {page.relative_to(ROOT)} links to {link['path']}, which is no file of the repository")

        folder = place_in_book(page).parent
        if is_for_contributors(target):
            return f"{os.path.relpath(FOR_CONTRIBUTORS, folder)}) (`{target.relative_to(ROOT)}`)"

        if not target.is_relative_to(DOCS) and target not in outside:
            outside.append(target)
        return f"{os.path.relpath(place_in_book(target), folder)}{link['anchor'] or ''})"

    lines, in_code = [], False
    for line in text.splitlines():
        if fence := FENCE.fullmatch(line):
            in_code = not in_code
            lines.append(captioned(fence))
        else:
            lines.append(line if in_code else LINK.sub(relink, line))
    return "\n".join(lines) + "\n"


def captioned(fence: re.Match[str]) -> str:
    """Returns the first line of a code block, with a caption instead of its attributes."""
    attributes = dict(word.partition("=")[::2] for word in fence["attributes"].split())
    parts = [f"{label} {attributes[name].replace(',', ', ')}" for name, label in CAPTIONS.items() if name in attributes]
    caption = f'{fence["indent"]}<p class="caption">{html.escape(". ".join(parts))}</p>\n\n' if parts else ""
    return f"{caption}{fence['indent']}```{fence['language']}"


def appendix_chapter(file: Path, outside: list[Path]) -> Chapter:
    """Returns the page for a file outside docs/. A file that is not Markdown is shown as one code block."""
    name, text = str(file.relative_to(ROOT)), file.read_text()
    if file.suffix == ".md":
        content = adapted(text, file, outside)
    else:
        content = f"# `{name}`\n\n``````{LANGUAGES.get(file.suffix, 'text')}\n{text.rstrip()}\n``````\n"
    return new_chapter(name, place_in_book(file), content, [APPENDIX_TITLE])


def appendix_index(files: list[Chapter]) -> Chapter:
    """Returns the page that lists the appendix, with its files as subchapters."""
    links = "".join(f"- [{it['name']}]({Path(it['path']).relative_to(APPENDIX)})\n" for it in files)
    content = f"# {APPENDIX_TITLE}\n\nThe manual links to these files of Conclave's source repository.\n\n{links}"
    index = new_chapter(APPENDIX_TITLE, APPENDIX / "files.md", content, [])
    # The navigation nests chapters by the length of their numbers, which it does not show.
    subchapters = [{"Chapter": it | {"number": [0, number]}} for number, it in enumerate(files)]
    return index | {"number": [0], "sub_items": subchapters}


def new_chapter(name: str, path: Path, content: str, parents: list[str]) -> Chapter:
    """Returns a chapter in mdBook's JSON form."""
    return {
        "name": name,
        "content": content,
        "number": None,
        "sub_items": [],
        "path": str(path),
        "source_path": str(path),
        "parent_names": parents,
    }


if __name__ == "__main__":
    main()
