"""Checks that the baseline only grows, holds each fact once, and names the release that first offered a fact."""

import tempfile
import unittest
from pathlib import Path

from guards.api import GuardError
from guards.api.baselines import Baseline, check_name
from guards.api.facts import Facts, parse_line
from guards.api.history import History

PROTO = 'syntax = "proto3"; package p; message Key { string id = 1; }'
LARGER_PROTO = PROTO.replace("}", "string name = 2; }")


def facts(*lines):
    found = Facts()
    found.items = dict(map(parse_line, lines))
    return found


class HistoryTest(unittest.TestCase):
    def test_a_release_adds_only_what_earlier_ones_do_not_imply(self):
        for first, second, added in [
            ("a", "a", None),
            ("a", "b", "b"),
            ("a", "a :: is x", "a :: is x"),
            ("a :: is x", "a", None),
            ("a :: is x", "a :: is x", None),
            ("a :: is x", "a :: is y", "a :: is y"),
            ("a :: includes x | y", "a :: includes y", None),
            ("a :: includes x", "a :: includes x | y", "a :: includes y"),
            ("a :: at most x", "a :: at most x | y", None),
            ("a :: at most x", "a :: at most", "a :: at most"),
            ("a", "a :: at most", "a :: at most"),
        ]:
            history = History.parse(f"[1]\n{first}\n")
            self.assertEqual(history.add("2", facts(second)), 1 if added else 0, (first, second))
            self.assertEqual(history.dump().splitlines(), ["[1]", first, "[2]", *filter(None, [added])])

    def test_recording_a_release_again_keeps_its_facts(self):
        history = History.parse("[1]\na :: is x\nc\n[2]\nd\n")
        history.add("1", facts("a :: is y", "b"))
        self.assertEqual(history.dump(), "[1]\na :: is x\na :: is y\nb\nc\n[2]\nd\n")

    def test_a_difference_names_the_first_release_that_it_breaks(self):
        history = History.parse("[1]\na :: includes x\nb\n[2]\na :: includes y\n")
        found = list(history.differences(facts("a :: includes x")))
        self.assertEqual(found, [("1", "b: is missing"), ("2", "a: lost y")])

    def test_damaged_files_are_refused(self):
        for text in ("a\n[1]\n", "[1]\na :: was x\n"):
            self.assertRaises(GuardError, History.parse, text)


class BaselineTest(unittest.TestCase):
    def setUp(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.source, self.directory = root / "source", root / "baseline"
        (self.source / "proto").mkdir(parents=True)
        self.directory.mkdir()
        (self.directory / "exceptions.toml").touch()

    def record(self, release, proto, **areas):
        (self.source / "proto/p.proto").write_text(proto)
        Baseline(self.directory).add(release, self.source, areas)

    def files(self):
        return {path.name: path.read_text() for path in self.directory.rglob("*") if path.is_file()}

    def test_the_newest_release_keeps_its_protos_when_an_older_one_is_recorded_again(self):
        self.record("0.9.0", PROTO, json=facts("a"))
        self.record("0.10.0", LARGER_PROTO, json=facts("a", "b"), http=facts("c"))
        self.record("0.9.0", PROTO, json=facts("a"))
        self.assertEqual(self.files()["json.txt"], "[0.9.0]\na\n[0.10.0]\nb\n")
        self.assertEqual(self.files()["http.txt"], "[0.9.0]\n[0.10.0]\nc\n")
        (failure,) = Baseline(self.directory).failures(self.source, {}, ["protos"])
        self.assertRegex(failure, 'release 0.10.0, protos: p.proto: .*"name".*deleted')

    def test_a_release_that_breaks_the_protos_is_not_recorded(self):
        self.record("0.1.0", LARGER_PROTO, json=facts("a"))
        before = self.files()
        with self.assertRaisesRegex(GuardError, '(?s)nothing was recorded.*"name"'):
            self.record("0.2.0", PROTO, json=facts("b"))
        self.assertEqual(self.files(), before)

    def test_an_unreleased_area_is_checked_until_its_first_release_replaces_it(self):
        (self.directory / "go.txt").write_text("[unreleased]\na\n")
        self.record("0.1.0", PROTO, json=facts("a"), go=facts())
        (failure,) = Baseline(self.directory).failures(self.source, {"go": facts("b")}, ["go"])
        self.assertIn("a: is missing", failure)

        self.record("0.2.0", PROTO, json=facts("a"), go=facts("a", "b"))
        self.assertEqual(self.files()["go.txt"], "[0.1.0]\n[0.2.0]\na\nb\n")

    def test_an_area_without_facts_does_not_pass(self):
        self.record("0.1.0", PROTO, json=facts())
        for area in ("json", "http"):
            with self.assertRaisesRegex(GuardError, f"{area}.txt is missing or has no facts"):
                Baseline(self.directory).failures(self.source, {area: facts("a")}, [area])

    def test_a_release_is_named_by_its_version_or_commit(self):
        (self.source / "Cargo.toml").write_text('[workspace.package]\nversion = "0.2.0"\n')
        for name in ("0.2.0", "d65ea7e5"):
            check_name(name, self.source)
        for name in ("v0.2.0", "0.3.0", "../x"):
            with self.assertRaisesRegex(GuardError, "use --record 0.2.0"):
                check_name(name, self.source)
