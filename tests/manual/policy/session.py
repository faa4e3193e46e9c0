"""Plays a page as a reader would whose cluster has a signed approval policy."""

import json
import os
import re
import sys
from dataclasses import replace

from ..machines import TOOLS, WORKSTATION, Machine
from ..matching import mismatch
from ..page import Command, Element, PageError
from ..session import Session, Treatment
from ..shell import Outcome
from . import approvers, special_cases
from .special_cases import SpecialCase

# The exit code of a command that waits for approval.
WAITING = 4
OWN_POLICY = re.compile(r"policy (set|remove) cluster|\bdev .*--policy|setup example|init --plan")


class PolicySession(Session):
    """Sets the policy as soon as the page has a cluster that serves."""

    def __init__(self, machines: dict[str, Machine], timeout_s: int, is_verbose: bool, preset: str) -> None:
        super().__init__(machines, timeout_s, is_verbose)
        self.preset = preset
        self.has_policy = False
        self.has_own_policy = False
        self.place = ""

        os.mkdir(approvers.FOLDER)
        self.instruct(SpecialCase())
        self.check(1, f". {TOOLS}/policy/steps.sh")

    def play_element(self, name: str, element: Element) -> None:
        self.place = f"{name}:{element.line}"
        if not self.has_own_policy and isinstance(element, Command) and OWN_POLICY.search(element.text):
            self.note("left out from here on: the page sets a cluster policy of its own")
            self.has_own_policy = True
            self.unread.clear()
        if self.has_own_policy:
            return

        self.start_policy(element.line)
        try:
            super().play_element(name, element)
        finally:
            self.check_jobs(element.line)

    def finish(self) -> None:
        if self.has_own_policy and not self.has_policy:
            return

        self.start_policy(1)
        if not self.has_policy:
            raise PageError(1, "the policy was never set, because no cluster has served")

        try:
            self.check(1, "check-requests")
        finally:
            self.check_jobs(1)
        self.approved = len(approvers.named())

    def start_policy(self, line: int) -> None:
        if not self.has_policy:
            self.has_policy = self.check(line, f"start-policy {self.preset}").endswith("started\n")

    def execute(self, command: Command, host: str, text: str, treatment: Treatment) -> tuple[Outcome, str | None]:
        case = special_cases.find(command.text)
        before = len(approvers.named())
        self.instruct(case, page_approves=treatment.status == WAITING)
        if case.first_step:
            self.check(command.line, case.first_step)
        outcome, problem = super().execute(command, host, text, treatment)

        job = f"{approvers.FOLDER}/program-{before}"
        while self.has_new_request(job, self.check(command.line, case.named_by) if case.named_by else outcome.output):
            advice = self.shell(command.line, WORKSTATION).run(f"_approvers program {job}")
            if advice.status != 0:
                return advice, "the approvers have failed"
            if advice.output.strip() == "repeat" or case.repeats:
                outcome, problem = super().execute(command, host, text, treatment)
            elif not case.named_by:
                # The cluster has done what the program could not.
                outcome = replace(outcome, status=0)
                problem = mismatch(command.expected, treatment.status, outcome)
        self.instruct(SpecialCase())

        if len(approvers.named()) == before:
            return outcome, "the command has not waited for approval" if treatment.waits else problem
        if case.reason:
            self.note(case.reason)

        # Another program may have stopped halfway, unless it is known to make only one call.
        is_whole = case.is_one_call or all(owner != job for owner, _ in approvers.named())
        if problem and is_whole and shows_request_for_result(command, treatment, outcome):
            self.note("output not compared: the command prints its request, and the cluster makes the change later")
            return outcome, None
        return outcome, problem

    def has_new_request(self, job: str, output: str) -> bool:
        """Whether the output names a request that no other job has dealt with. If so, saves it for the approvers."""
        approvers.write(f"{job}.out", output)
        handled = {request_id for _, request_id in approvers.named()}
        return not handled.issuperset(approvers.requests_in(output))

    def instruct(self, case: SpecialCase, page_approves: bool = False) -> None:
        orders = {"changes": case.changes, "page_signs": case.page_signs, "page_approves": page_approves}
        approvers.write(approvers.ORDERS, json.dumps(orders))

    def check_jobs(self, line: int) -> None:
        if failures := approvers.read(approvers.FAILURES):
            raise PageError(line, failures.rstrip())

    def note(self, text: str) -> None:
        print(f"note   {self.place}: {text}", file=sys.stderr)


def shows_request_for_result(command: Command, treatment: Treatment, outcome: Outcome) -> bool:
    """Whether a command has succeeded as the page expects, but could only print its request."""
    expects_success = treatment.status is None and "error[" not in command.expected
    has_succeeded = outcome.status == 0 and not outcome.problem
    return expects_success and has_succeeded and bool(approvers.requests_in(outcome.output))
