"""Exceptions, and the details of a rejected record."""

from dataclasses import dataclass


class ReckonerError(Exception):
    """The cluster rejected the call; a retry will not help. `reason` is a stable code, such as CYCLE_RUNNING."""

    # Identifies the request in the node's log and traces, if a node answered.
    request_id: str | None = None

    def __init__(self, status: int, reason: str, detail: str, invalid: list | None = None):
        super().__init__(status, reason, detail, invalid)
        self.status, self.reason, self.detail, self.invalid = status, reason, detail, invalid or []

    def __str__(self):
        return f"{self.reason}: {self.detail}"


class Unavailable(ReckonerError):
    """The call timed out or reached no node. It may have taken effect, and it is safe to retry."""


class BufferFull(Exception):
    """The record was not queued, because too many records are waiting to be acknowledged."""


@dataclass(frozen=True)
class Refusal:
    """A rejected record. After you fix the cause, you can send it again with the same id."""

    event: dict
    reason: str
    detail: str


def is_retried(status: int) -> bool:
    """Whether the same request is sent again."""
    return status == 429 or status >= 500
