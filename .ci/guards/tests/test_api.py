"""Checks that the comparison accepts additions and rejects removals and changes."""

import tempfile
import unittest
from pathlib import Path

from guards.api import exceptions, protos
from guards.api.commands import read_help
from guards.api.exceptions import Difference
from guards.api.facts import Facts
from guards.api.history import History
from guards.api.scenario.monitoring import read_metrics
from guards.api.shapes import describe

HELP = """Create a key

Usage: conclave create [OPTIONS] --ring <RING> <NAME> [FILE]

Arguments:
  <NAME>  Name of the key
  [FILE]  Input

Options:
      --ring <RING>    Key ring
  -f, --format <FORM>  Format [env: CONCLAVE_FORMAT=] [default: text] [possible values: text, binary]
      --yes            Do not ask
"""
METRICS = '# TYPE calls counter\ncalls_total{outcome="ok",node="1"} 3\n'
PROTO = 'syntax = "proto3"; package p; message Key { string id = 1; }'


def differences(read, before, after):
    """Compares two observations, with the first one passing through a baseline file."""
    old, new = Facts(), Facts()
    read(old, before)
    read(new, after)
    history = History()
    history.add("0.1.0", old)
    return [message for _, message in History.parse(history.dump()).differences(new)]


class CommandsTest(unittest.TestCase):
    def compare(self, old, new):
        self.assertIn(old, HELP)
        return differences(lambda facts, text: read_help(facts, "conclave create", text), HELP, HELP.replace(old, new))

    def test_subcommands_are_found_under_every_heading(self):
        text = "Usage: conclave <COMMAND>\n\nKey commands:\n  key  Keys\n\nCommands:\n  dev  Try\n  help  Help\n"
        self.assertEqual(read_help(Facts(), "conclave", text + "\nExamples:\n  conclave dev\n"), ["key", "dev"])

    def test_additions_and_relaxations_pass(self):
        for old, new in [
            ("Do not ask\n", "Never ask\n      --force          Force\n"),
            ("text, binary", "text, hex, binary"),
            ("    --yes", "-y, --yes"),
            ("--format <FORM>  Format", "--style <FORM>  Format [older names: form, format]"),
            (" --ring <RING> <NAME>", " [NAME]"),
            ("--ring <RING> <NAME>", "<--ring <RING>|--all> <NAME>"),
        ]:
            self.assertEqual(self.compare(old, new), [], new)

    def test_removals_and_changes_fail(self):
        for old, new, message in [
            ("--yes", "--sure", "--yes: is missing"),
            ("--yes    ", "--sure <A>  [older names: yes]", "--yes: was switch, is now value"),
            ("--yes    ", "--yes <A>", "--yes: was switch, is now value"),
            ("-f, ", "    ", "--format short form: is missing"),
            ("_FORMAT", "_FORM", "--format env: was CONCLAVE_FORMAT, is now CONCLAVE_FORM"),
            ("default: text", "default: binary", "--format default: was text, is now binary"),
            ("text, binary", "text", "--format values: lost binary"),
            ("[OPTIONS]", "[OPTIONS] --format <FORM>", "requires: gained --format | --format or an alternative"),
            ("<NAME> [FILE]", "<NAME> <FILE>", "requires: gained argument 2"),
            ("  [FILE]  Input\n", "", "argument 2: is missing"),
        ]:
            self.assertEqual(self.compare(old, new), [f"conclave create {message}"])


class JsonTest(unittest.TestCase):
    def compare(self, before, after):
        return differences(lambda facts, document: describe(facts, "show", document), before, after)

    def test_new_fields_and_filled_nulls_pass(self):
        self.assertEqual(self.compare({"a": None, "b": []}, {"a": {"c": 1}, "b": [1], "d": 2}), [])

    def test_removals_and_changes_fail(self):
        for before, after, message in [
            ({"a": None}, {}, ".a: is missing"),
            ({"a": [{"b": 1}]}, {"a": [{"b": "1"}]}, ".a[].b: was integer, is now string"),
            ({"a": True}, {"a": None}, ".a: was boolean, is now null"),
            ({"state": "Enabled"}, {"state": "enabled"}, ".state values: lost Enabled"),
        ]:
            self.assertEqual(self.compare(before, after), [f"show {message}"])


class MetricsTest(unittest.TestCase):
    def test_only_removals_and_changes_fail(self):
        for old, new, expected in [
            ('node="1"', 'node="2",zone="a"', []),
            ("counter", "gauge", ["calls type: was counter, is now gauge"]),
            ("node", "member", ["calls_total labels: lost node"]),
            ('"ok"', '"done"', ["calls_total label outcome: lost ok"]),
        ]:
            self.assertEqual(differences(read_metrics, METRICS, METRICS.replace(old, new)), expected)


class ProtosTest(unittest.TestCase):
    def test_a_new_field_passes_and_a_renumbered_one_fails(self):
        with tempfile.TemporaryDirectory() as directory:
            source, baseline = Path(directory, "source"), Path(directory, "baseline")
            file = source / "proto/p.proto"
            file.parent.mkdir(parents=True)
            file.write_text(PROTO)
            protos.record(source, baseline)
            file.write_text(PROTO.replace("}", "string name = 2; }"))
            self.assertEqual(protos.differences(source, baseline), [])
            file.write_text(PROTO.replace("= 1", "= 2"))
            (message,) = protos.differences(source, baseline)
            self.assertRegex(message, 'p.proto: .*"id".*deleted')


class ExceptionsTest(unittest.TestCase):
    ACCEPTED = exceptions.parse('[[exception]]\nreleases = ["r1"]\narea = "json"\ndifferences = [".a[]*: is missing"]')

    def test_an_exception_covers_only_its_release_area_and_change(self):
        others = [
            Difference("r2", "json", ".a[].b: is missing"),
            Difference("r1", "http", ".a[].b: is missing"),
            Difference("r1", "json", ".a[].b: was integer, is now string"),
        ]
        found = [Difference("r1", "json", ".a[].b: is missing"), *others]
        self.assertEqual(exceptions.failures(found, self.ACCEPTED, ["json"]), list(map(str, others)))

    def test_an_unused_exception_fails_if_its_area_is_checked(self):
        self.assertEqual(exceptions.failures([], self.ACCEPTED, ["sdk"]), [])
        (failure,) = exceptions.failures([], self.ACCEPTED, ["json"])
        self.assertEqual(failure, "unused exception, remove it: release r1, json: .a[]*: is missing")
