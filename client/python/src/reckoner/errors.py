"""What can go wrong."""

from dataclasses import dataclass


class ReckonerError(Exception):
    """The cluster says no; the same call would be refused again. `reason` is a stable code, such as CYCLE_RUNNING."""

    def __init__(self, status: int, reason: str, detail: str, invalid: list | None = None):
        super().__init__(status, reason, detail, invalid)
        self.status, self.reason, self.detail, self.invalid = status, reason, detail, invalid or []

    def __str__(self):
        return f"{self.reason}: {self.detail}"


class Unavailable(ReckonerError):
    """Nobody could do it in time. The call may have been carried out; repeating it is safe."""


class BufferFull(Exception):
    """Too many records wait for their verdicts; this one was not taken."""


@dataclass(frozen=True)
class Refusal:
    """A record that does not count. Once its cause is mended it may be recorded again under the same id."""

    event: dict
    reason: str
    detail: str


def is_retried(status: int) -> bool:
    """Whether the same request is sent again."""
    return status == 429 or status >= 500
