"""The only commands that are not run as written, because they build software or install toolchains."""

import re
from dataclasses import dataclass

# The arguments of a single command: a pattern never swallows a second command.
ARGUMENTS = r"(?: [^;&|\n]*)?"
VARIABLES = r"(?:sudo )?(?:\w+=\S* )*"


@dataclass(frozen=True)
class StandIn:
    """Commands that match `pattern` are tested by `covered_by`; the page runs `replacement` instead."""

    pattern: str
    covered_by: str
    replacement: str = "true"


STAND_INS = [
    StandIn(r"deploy/package/build\.py", ".ci/run deploy", "provide-packages"),
    StandIn(rf"apt-get (update|install)(?!.*\.deb){ARGUMENTS}", ".ci/run installs the packages that the pages use"),
    StandIn(rf"curl [^|]*https://sh\.rustup\.rs \| sh{ARGUMENTS}", "the toolchain that runs CI"),
    StandIn(rf"rustup{ARGUMENTS}|(\.|source) \S*/\.cargo/env", "the toolchain that runs CI"),
    StandIn(r"git clone \S+/conclave(\.git)?", "the checkout under test", "copy-clone conclave"),
    StandIn(rf"cargo build{ARGUMENTS}", ".ci/run build", "provide-binaries"),
    StandIn(rf"cargo install{ARGUMENTS}", ".ci/run install"),
    StandIn(r"cargo run (?:--release )?(?:--locked )?-- (.*)", "the binary under test", r"conclave \1"),
    StandIn(r"cargo run [^;&|]*--example (\w+)", "the example built by .ci/run build", r"/run/manual/examples/\1"),
    StandIn(rf"cargo test{ARGUMENTS}", ".ci/run test slow-tests simulation"),
    StandIn(rf"cargo (fmt|clippy|doc|protogen|deny){ARGUMENTS}", ".ci/run lint clippy deny rustdoc"),
    StandIn(rf"cargo simulate{ARGUMENTS}", ".ci/run simulation mutants"),
    StandIn(rf"cargo run [^;&|]*(-p|--package|--bin) jepsen-like{ARGUMENTS}", ".ci/run scenarios"),
    StandIn(rf"cargo run [^;&|]*--bin instructions{ARGUMENTS}", ".ci/run instructions"),
    StandIn(rf"cargo run [^;&|]*(-p|--package) conclave-bench{ARGUMENTS}", ".ci/run growth"),
    StandIn(rf"(\.ci/(run|lint|api|sdk|test)|python3 -m tests\.manual){ARGUMENTS}", "CI itself"),
]


def substitute(command: str) -> tuple[str, str] | None:
    """Returns the replacement of a listed command and what covers the original."""
    line = re.sub(r"\s*\\\n\s*", " ", command).strip()
    line = re.sub(r" +# .*", "", line)
    for stand_in in STAND_INS:
        if found := re.fullmatch(f"{VARIABLES}(?:{stand_in.pattern})", line):
            return found.expand(stand_in.replacement), stand_in.covered_by
    return None
