"""Spaces out reloads while they fail, or while limits keep the client from watching their results."""

FIRST_PAUSE_S = 1.0
MAX_PAUSE_S = 30.0
# A failure this long after the last pause begins with the first pause again.
RESET_AFTER_S = 60.0


class Backoff:
    """Threads share it without a lock. At worst, a race doubles a pause twice."""

    def __init__(self) -> None:
        self._pause_s = 0.0
        self._until = 0.0

    def note_failure(self, moment: float) -> None:
        """Begins a pause, unless one is running."""
        if moment < self._until:
            return

        last_s = self._pause_s if moment < self._until + RESET_AFTER_S else 0.0
        self._pause_s = min(max(2 * last_s, FIRST_PAUSE_S), MAX_PAUSE_S)
        self._until = moment + self._pause_s

    def remaining_s(self, moment: float) -> float:
        return max(self._until - moment, 0.0)
