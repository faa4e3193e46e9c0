"""AWS's published examples of Signature Version 4 verify, and changed ones do not."""

import json
import os
import re
import tarfile
from pathlib import Path

CRATE = "aws-sigv4-1.7.2"
VERIFIER = Path(__file__).parents[2] / "target/debug/examples/verify_signature"


def test_the_published_requests_verify(site):
    # This crate of AWS's SDK ships the test suite, and the command downloads it.
    site.execute("cargo", "info", "--quiet", "@".join(CRATE.rsplit("-", 1)), cwd=Path(__file__).parent, env=os.environ)
    home = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))
    with tarfile.open(next(home.glob(f"registry/cache/*/{CRATE}.crate"))) as archive:
        archive.extractall(site.directory, filter="data")
    verified = 0
    for file in sorted(site.directory.glob(f"{CRATE}/aws-signing-test-suite/v4/*/context.json")):
        context, request = json.loads(file.read_text()), (file.parent / "header-signed-request.txt").read_text()
        # Only S3 signs paths without normalizing them.
        if not context["normalize"]:
            continue
        secret = context["credentials"]["secret_access_key"]
        changed = [request.replace("amazonaws", "amazon", 1), re.sub(r"123600Z", "123601Z", request), f"{request}\n\nx"]
        for text, key in [(request, secret), (request, secret.lower()), *((it, secret) for it in changed)]:
            (site.directory / "secret").write_text(key)
            done = site.execute(VERIFIER, "secret", input=text, check=False)
            assert (done.returncode == 0) == ((text, key) == (request, secret)), f"{file.parent.name}: {done.stderr}"
        verified += 1
    assert verified == 32
