"""A pseudo-terminal that answers prompts without reading their wording."""

import os
import re
import select
import termios
import time

# A prompt is output that stops in the middle of a line, or switches the echo off, and then stays unchanged this long.
PROMPT_QUIET_S = 0.15
# Any other output counts as a prompt after this time.
OTHER_QUIET_S = 3.0
ESCAPE_SEQUENCE = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")


class Terminal:
    """The controlling terminal of one shell."""

    def __init__(self) -> None:
        self.master, self.slave = os.openpty()
        termios.tcsetwinsize(self.slave, (60, 200))
        self.begin([])

    def begin(self, answers: list[str]) -> None:
        """Clears the screen and sets the lines to type, one for each prompt."""
        termios.tcflush(self.slave, termios.TCIFLUSH)
        self.answers = list(answers)
        self.screen = b""
        self.answered_at = 0
        self.changed_at = time.monotonic()

    def serve(self) -> None:
        """Reads pending output, and types the next answer if the program waits for one."""
        while select.select([self.master], [], [], 0)[0]:
            self.screen += os.read(self.master, 65536)
            self.changed_at = time.monotonic()
        if self.answers and self.is_prompting():
            os.write(self.master, self.answers.pop(0).encode() + b"\n")
            self.answered_at, self.changed_at = len(self.screen), time.monotonic()

    def is_prompting(self) -> bool:
        if len(self.screen) == self.answered_at:
            return False
        is_hidden = not termios.tcgetattr(self.slave)[3] & termios.ECHO
        is_prompt = is_hidden or not self.text().endswith("\n")
        return time.monotonic() - self.changed_at > (PROMPT_QUIET_S if is_prompt else OTHER_QUIET_S)

    def text(self) -> str:
        """Returns everything that was shown, including text that was erased later."""
        return ESCAPE_SEQUENCE.sub("", self.screen.decode(errors="replace"))
