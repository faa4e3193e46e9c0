"""Changes, removes and truncates each part of an export and a report. Each fails, or is marked as a statement."""

import json
import os
import re
import shutil
import uuid

import pytest
from support import read, wait


@pytest.fixture(scope="module")
def evidence(shared_site):
    """A stopped cluster's report, anchors, export and sink file."""
    site = shared_site
    site.cluster(extra=f'[audit]\nsinks = [{{name = "file", to = "file://{site.directory}/sink.jsonl"}}]')
    site.principal("mallory", "instance:default", "Manager")
    for line in "key create bills --exportable", "key export bills --out bills", "key delete bills --yes":
        site.run("--token-file=mallory.token", *line.split())
    for _ in range(3):
        site.run("encrypt", "orders", "--out=cipher", "--overwrite", input="x")
        site.run("encrypt", "missing", input="x", check=False)
    wait("the uses are durable", lambda: len([it for it in site.records() if it["action"] == "Encrypt"]) >= 6)

    (site.directory / "report.json").write_text(site.run("-o", "json", "audit", "report", "--out=report.html").stdout)
    site.run("audit", "export", "--anchors", "--out=anchors.jsonl")
    site.run("audit", "export", "--out=export")
    heads = [record["hash"] for record in records(site.directory / "anchors.jsonl")]
    wait("the sink", lambda: all(head in read(site.directory / "sink.jsonl") for head in heads))
    site.principal("olga", "cluster", "Operator")
    site.run("--token-file=olga.token", "operator", "snapshot", "save", "--out=backup")
    site.nodes[1].kill()
    return site


def records(file):
    return [json.loads(line) for line in file.read_text().splitlines()]


def text_of(lines):
    return "".join(json.dumps(line) + "\n" for line in lines)


def anchored(site, file):
    """Returns the records of a file up to the anchor of its chain. Later ones are declared to be unprotected."""
    heads = {record["hash"] for record in records(site.directory / "anchors.jsonl")}
    lines = records(file)
    return lines[: 1 + max(at for at, record in enumerate(lines) if record["hash"] in heads)]


def other(value):
    """Returns a value of the same form."""
    match value:
        case bool():
            return not value
        case int():
            return value + 1
        case str():
            digit = re.search(r"\d(?=\D*$)", value)
            return f"{value[: digit.start()]}{int(digit[0]) ^ 1}{value[digit.end() :]}" if digit else value + "x"
        case list():
            return [*value[:-1], other(value[-1])] if value else ["x"]
        case _:
            return "x"


def forgeries(value, path=()):
    """Yields the path of each field, with a copy in which that field is changed, and one without it."""
    for name, field in value.items():
        if isinstance(field, dict) and field:
            yield from ((at, value | {name: it}) for at, it in forgeries(field, (*path, name)))
        else:
            yield (*path, name), value | {name: other(field)}
        if field:
            yield (*path, name), {key: it for key, it in value.items() if key != name}


def verify(site, *options, path="export", anchors="anchors.jsonl"):
    return site.run("audit", "verify", path, f"--anchors={anchors}", *options, check=False)


def verify_with(site, name, text):
    """Verifies a copy of the export in which the file `name` has this text, or is missing."""
    forged = site.directory / "forged"
    shutil.copytree(site.directory / "export", forged, dirs_exist_ok=True)
    (forged / name).unlink()
    if text is not None:
        (forged / name).write_text(text)
    return verify(site, path="forged")


def is_noticed(done, part):
    stated = re.search(r"node's statement: (.*)\. The fields", done.stdout)
    return done.returncode != 0 or part in stated[1]


def chain_files(site):
    files = sorted((site.directory / "export").glob("*.jsonl"))
    assert len(files) >= 3
    return files


def test_honest_evidence_verifies_and_says_how_far_it_is_anchored(evidence):
    for path, anchors in ("export", "anchors.jsonl"), ("sink.jsonl", "anchors.jsonl"):
        done = verify(evidence, path=path, anchors=anchors)
        assert done.returncode == 0 and "Anchored up to change record" in done.stdout, done.stdout
    for report in "report.html", "report.json":
        assert "Report confirmed" in verify(evidence, f"--report={report}").stdout


def test_each_field_of_a_record_is_verified_or_marked(evidence):
    unnoticed = set()
    for file in chain_files(evidence):
        lines = records(file)
        kinds = {record["action"]: at for at, record in enumerate(anchored(evidence, file))}
        for at in [kinds[it] for it in ("DeleteKey", "ExportKey", "Encrypt") if it in kinds]:
            for path, forged in forgeries(lines[at]):
                done = verify_with(evidence, file.name, text_of([*lines[:at], forged, *lines[at + 1 :]]))
                is_optional = path[0] not in forged and re.search(rf"\b{path[0]}\b.* where a record has", done.stdout)
                if not is_noticed(done, path[0]) and not is_optional:
                    unnoticed.add((file.name, *path, path[0] in forged))
    assert not unnoticed


def test_no_record_or_file_can_be_removed_even_with_a_matching_manifest(evidence):
    manifest = json.loads((evidence.directory / "export/export.json").read_text())
    for file in chain_files(evidence):
        lines, count = records(file), len(anchored(evidence, file))
        shortened = [lines[:at] for at in range(count)] + [lines[:at] + lines[at + 1 :] for at in range(1, count)]
        for kept in shortened:
            verify_with(evidence, file.name, text_of(kept))
            counts = manifest["files"] | {file.name: len(kept)}
            (evidence.directory / "forged/export.json").write_text(json.dumps(manifest | {"files": counts}))
            assert verify(evidence, path="forged").returncode, (file.name, len(kept))

        assert verify_with(evidence, file.name, file.read_text()[:-20]).returncode
        assert verify_with(evidence, file.name, None).returncode
        counts = {name: it for name, it in manifest["files"].items() if name != file.name}
        (evidence.directory / "forged/export.json").write_text(json.dumps(manifest | {"files": counts}))
        assert verify(evidence, path="forged").returncode, file.name


def test_the_manifest_is_verified_or_marked(evidence):
    text = (evidence.directory / "export/export.json").read_text()
    for path, forged in forgeries(json.loads(text)):
        assert is_noticed(verify_with(evidence, "export.json", json.dumps(forged)), "export.json"), path
    assert verify_with(evidence, "export.json", text[:-20]).returncode
    assert verify_with(evidence, "export.json", None).returncode


def test_a_sinks_file_cannot_be_edited_and_anchors_an_export(evidence):
    lines = anchored(evidence, evidence.directory / "sink.jsonl")
    [at] = [at for at, record in enumerate(lines) if record["action"] == "DeleteKey"]
    before, after = lines[:at], lines[at + 1 :]
    renamed, redated = lines[at] | {"principal": "admin"}, lines[at] | {"at": other(lines[at]["at"])}

    changes = [record for record in lines if not record["node"]]
    for forged in [*before, renamed, *after], [*before, redated, *after], before + after, before, changes:
        (evidence.directory / "forged.jsonl").write_text(text_of(forged))
        assert verify(evidence, path="forged.jsonl").returncode

    (evidence.directory / "earlier.jsonl").write_text(text_of(lines))
    assert verify(evidence, anchors="earlier.jsonl").returncode == 0


def verify_report(site, name, text):
    (site.directory / name).write_text(text)
    return verify(site, f"--report={name}")


def test_no_line_of_a_page_can_be_changed_removed_or_cut_off(evidence):
    page = (evidence.directory / "report.html").read_text()
    lines = page.splitlines(keepends=True)
    shown = [at for at, line in enumerate(lines) if line.startswith(("<tr>", "<section", "<p", '<div class="heading'))]
    assert len(shown) > 50

    for at in shown:
        before, after = "".join(lines[:at]), "".join(lines[at + 1 :])
        for forged in before + lines[at].replace(">", ">x", 1) + after, before + after, before:
            assert verify_report(evidence, "forged.html", forged).returncode, lines[at]

    for name in "admin", "innocent":
        done = verify_report(evidence, "forged.html", page.replace("mallory", name))
        assert done.returncode and "mallory" in done.stdout


def test_each_row_of_a_report_is_verified_or_in_a_section_that_the_page_marks(evidence):
    page = (evidence.directory / "report.html").read_text()
    report = json.loads((evidence.directory / "report.json").read_text())

    def passes(part, value):
        return not verify_report(evidence, "forged.json", json.dumps(report | {part: value}, indent=2)).returncode

    assert passes("history", report["history"])
    assert [path for path, forged in forgeries(report["coverage"]) if passes("coverage", forged)] == []
    selection = report["selection"]
    for forged in {"since": selection["until"]}, {"until": selection["since"]}, {"instance": str(uuid.uuid4())}:
        assert not passes("selection", selection | forged), forged
    for section, rows in report["history"].items():
        forged = [[*rows[:-1], row] for _, row in forgeries(rows[-1])] + [rows[:-1], rows[1:]] if rows else []
        assert not [it for it in forged if passes("history", report["history"] | {section: it})], section

    for section in report["statement"].keys() - {"names"}:
        heading = re.search(f'<section id="{section}">\\s*(.*)', page)
        assert not heading or "The node's statement" in heading[1].replace("&#39;", "'"), section


def test_endless_and_huge_input_is_refused_with_its_cause(evidence):
    with (evidence.directory / "zeros").open("wb") as zeros:
        zeros.truncate(5 << 30)
    shutil.copytree(evidence.directory / "export", evidence.directory / "padded")
    os.truncate(evidence.directory / "padded/changes.jsonl", 3 << 30)

    for line in (
        "audit verify export --report /dev/zero",
        "audit verify export --report zeros",
        "audit verify export --anchors zeros",
        "audit verify padded",
        "audit verify zeros",
        "operator snapshot restore backup --data-dir restored --ledger zeros",
    ):
        done = evidence.run(*line.split(), check=False, timeout=20)
        cause = re.search(r"\d [KMG]iB|not text", done.stdout + done.stderr)
        assert done.returncode in (1, 2) and cause, (line, done)
