"""The commands that a reader treats differently under a policy. Each run prints those that it meets."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class SpecialCase:
    """Applies to the commands in which `pattern` is found."""

    pattern: str = ""
    reason: str = ""
    # How many changes the command makes, and so how many approvals it may need.
    changes: int = 1
    # Run the command again after an approval, whatever the error says.
    repeats: bool = False
    # The program makes one call, so the approval completes its job.
    is_one_call: bool = False
    # The page shows how the requester signs.
    page_signs: bool = False
    # A command that names the request, if the protocol has no way to.
    named_by: str = ""


SPECIAL_CASES = [
    SpecialCase(r"^sh narrow\.sh", "the script says to run it again after an approval", repeats=True),
    SpecialCase(r"^kp \S+ -X DELETE", "curl shows the status of the waiting call", is_one_call=True),
    SpecialCase(r"key delete deeds", "the page collects all signatures itself", page_signs=True),
    SpecialCase(
        r"^tofu -chdir=(aws|vault) (apply|destroy)",
        "Terraform is run again after an approval, and changes several resources",
        changes=4,
        repeats=True,
    ),
    SpecialCase(
        r"python3 (mistake\.py|destroy\.py|-W ignore check_barbican\.py)",
        "KMIP's Destroy succeeds at once, so the approvers find its request in their list",
        named_by="conclave approval list --state open -o json | "
        """jq -r '.requests[] | select(.command == "DeleteKey") | "approval approve " + .id'""",
    ),
]


def find(command: str) -> SpecialCase:
    return next((case for case in SPECIAL_CASES if re.search(case.pattern, command)), SpecialCase())
