"""A pseudo-terminal that answers prompts without reading their wording."""

import os
import re
import select
import termios

ESCAPE_SEQUENCE = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")


class Terminal:
    """The controlling terminal of one shell."""

    def __init__(self) -> None:
        self.master, self.slave = os.openpty()
        termios.tcsetwinsize(self.slave, (60, 200))
        self.probe = os.open(os.ttyname(self.slave), os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)
        self.begin([])

    def begin(self, answers: list[str]) -> None:
        """Clears the screen and sets the lines to type, one for each prompt."""
        termios.tcflush(self.slave, termios.TCIFLUSH)
        self.answers = list(answers)
        self.screen = b""
        self.answered_at = 0

    def serve(self) -> None:
        """Reads pending output, and types the next answer if the program waits for one."""
        while select.select([self.master], [], [], 0)[0]:
            self.screen += os.read(self.master, 65536)
        if self.answers and self.is_prompting():
            os.write(self.master, self.answers.pop(0).encode() + b"\n")
            self.answered_at = len(self.screen)

    def is_prompting(self) -> bool:
        """Whether the program has shown something new, has read all input, and is blocked reading more."""
        if len(self.screen) == self.answered_at or select.select([self.probe], [], [], 0)[0]:
            return False

        # Linux admits one reader to a terminal at a time, so an empty read fails only while another one waits.
        try:
            os.read(self.probe, 0)
        except BlockingIOError:
            return True
        return False

    def text(self) -> str:
        """Returns everything that was shown, including text that was erased later."""
        return ESCAPE_SEQUENCE.sub("", self.screen.decode(errors="replace"))
