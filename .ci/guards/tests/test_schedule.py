"""Runs and resumes a small set of sections in a repository of its own."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from guards import ROOT

RUN = """
set -euo pipefail
SECTIONS=(build quick long) SELECTED=(build quick long) BUILDS=(build) BIN=target/program
declare -A PARTS=([long]="one two")

work() { echo "$1" >>target/ran; [ "$1" != "$KILLED" ] || kill -KILL 0; [ "$1" != "$FAILING" ]; true; }
section_build() { work build; echo "echo '($(git rev-parse --short=12 HEAD))'" >$BIN; chmod +x $BIN; }
section_quick() { work quick; }
section_long() { work "$1"; }
prepare_section() { :; }
run_all() { run_lane build; start_lane quick; wait_for_lanes; run_lane long; require_sections "${SELECTED[@]}"; }

. "$0"
main "$@"
"""
ALL = ["build", "quick", "one", "two"]


class ScheduleTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "target").mkdir()
        (self.root / ".gitignore").write_text("target\n")
        self.git("init")
        self.git("add", ".")
        self.first = self.commit("first")

    def git(self, *arguments):
        command = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments]
        return subprocess.run(command, cwd=self.root, check=True, capture_output=True, text=True).stdout.strip()

    def commit(self, subject):
        self.git("commit", "--allow-empty", "--no-gpg-sign", "--message", subject)
        return self.git("rev-parse", "--short=12", "HEAD")

    def ci(self, *arguments, failing="", killed="", scale="full"):
        """Returns the exit code and the sections that ran."""
        ran = self.root / "target/ran"
        ran.write_text("")
        settings = {"FAILING": failing, "KILLED": killed, "CONCLAVE_TEST_SCALE": scale, "TMPDIR": str(ran.parent)}

        result = subprocess.run(
            ["bash", "-c", RUN, ROOT / ".ci/schedule.sh", *arguments],
            cwd=self.root,
            env=os.environ | settings,
            capture_output=True,
            text=True,
            check=False,
            start_new_session=True,
        )
        self.output = result.stdout + result.stderr
        return result.returncode, ran.read_text().split()

    def test_a_resumed_run_repeats_only_the_builds_and_the_failed_part(self):
        self.assertEqual(self.ci(failing="one"), (1, ALL))

        self.assertEqual(self.ci("--resume"), (0, ["build", "one"]))
        self.assertEqual(self.ci("--resume"), (0, ["build"]))
        self.assertEqual(self.ci(), (0, ALL))

    def test_a_killed_run_continues_with_the_unfinished_part(self):
        self.assertEqual(self.ci(killed="two"), (-9, ALL))

        self.assertEqual(self.ci("--resume"), (0, ["build", "two"]))

    def test_a_later_failure_replaces_a_pass(self):
        self.ci()
        self.assertEqual(self.ci("long:two", failing="two"), (1, ["two"]))

        self.assertEqual(self.ci("--resume"), (0, ["build", "two"]))

    def test_results_of_an_earlier_commit_count_only_on_request(self):
        self.ci()
        self.commit("fix")

        self.assertEqual(self.ci("--resume", "--since", self.first), (0, ["build"]))
        self.assertEqual(self.ci("--resume"), (0, ALL))

    def test_results_of_another_branch_or_scale_do_not_count(self):
        self.commit("abandoned")
        self.ci()
        self.git("reset", "--hard", self.first)
        self.ci(scale="ci")

        self.assertEqual(self.ci("--resume"), (0, ALL))

    def test_a_result_with_an_outdated_program_does_not_count(self):
        self.ci()
        self.commit("fix")
        self.ci("quick", "build", "long")

        self.assertEqual(self.ci("--resume"), (0, ["build", "quick"]))

    def test_uncommitted_changes_neither_use_nor_leave_results(self):
        change = self.root / "change"
        change.touch()
        self.assertEqual(self.ci(), (0, ALL))
        self.assertEqual(self.ci("--resume"), (2, []))

        change.unlink()
        self.assertEqual(self.ci("--resume"), (0, ALL))

    def test_a_program_from_uncommitted_changes_and_a_killed_repetition_do_not_count(self):
        self.ci()
        self.ci("long:one", killed="one")

        change = self.root / "change"
        change.touch()
        self.assertEqual(self.ci("--status", "quick"), (2, []))
        self.ci("build")
        change.unlink()
        self.ci("quick")

        self.assertEqual(self.ci("--resume"), (0, ["build", "quick", "one"]))

    def test_the_status_lists_every_part_and_fails_until_all_have_passed(self):
        self.ci("build", "quick", "long", failing="one")

        self.assertEqual(self.ci("--status"), (1, []))
        self.assertRegex(self.output, rf"quick +{self.first} .* passed\nlong:one .* FAILED\nlong:two +not run\n")

        self.ci("--resume")
        self.assertEqual(self.ci("--status"), (0, []))

    def test_a_wrong_argument_runs_nothing(self):
        for arguments in "typo", "long:three", "quick:", "--typo", "--since HEAD", "--resume --since", "--since typo":
            self.assertEqual(self.ci("build", *arguments.split()), (2, []), arguments)
            self.assertIn("usage:", self.output)

        self.assertEqual(self.ci("--status", "--resume"), (2, []))
        self.assertEqual(self.ci("build quick"), (2, []))
        self.assertEqual(self.ci(scale="ful"), (2, []))
