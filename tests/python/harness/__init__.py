"""What the tests of other programs, the fixture generator and the API guard share. Needs only the standard library."""


class HarnessError(AssertionError):
    """A process did not start, or a condition did not become true in time."""
