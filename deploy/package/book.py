"""The manual as HTML, with navigation and search."""

import functools
import tempfile
from pathlib import Path

from release import run

# `.ci/install` and the workflow install this version.
MDBOOK_VERSION = "0.5.2"
INSTALL_MDBOOK = f"cargo install --locked mdbook --version {MDBOOK_VERSION}"
LICENSES = f"""\
This book was made with mdBook {MDBOOK_VERSION}, which adds the following works to it.
Each is unchanged, and is available with its license text at https://github.com/rust-lang/mdBook.

mdBook's scripts and styles   MPL-2.0        The mdBook contributors
highlight.js                  BSD-3-Clause   Ivan Sagalaev and other contributors
elasticlunr                   MIT            Oliver Nightingale and Wei Song
mark.js                       MIT            Julian Kühnel
clipboard.js                  MIT            Zeno Rocha
Font Awesome Free icons       CC-BY-4.0      Fonticons, Inc.
"""


@functools.cache
def files() -> dict[Path, bytes]:
    """Builds the book once for all packages, and returns the contents of its files by their relative paths."""
    with tempfile.TemporaryDirectory() as folder:
        run("env", "MDBOOK_LOG=warn", "mdbook", "build", "book", "--dest-dir", folder)
        # Hidden files only instruct web hosts.
        built = (path for path in sorted(Path(folder).rglob("[!.]*")) if path.is_file())
        pages = {path.relative_to(folder): path.read_bytes() for path in built}
    return pages | {Path("licenses.txt"): LICENSES.encode()}
