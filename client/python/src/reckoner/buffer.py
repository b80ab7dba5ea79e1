"""Records between `record` and their verdicts: batches, a thread that sends them, and their files in a spool."""

import collections
import fcntl
import functools
import json
import logging
import os
import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from . import shutdown
from .errors import BufferFull, Refusal, is_retried
from .transport import pause, with_key
from .values import parse_instant

log = logging.getLogger("reckoner")

# A batch leaves when it has so many records or bytes, or after so many seconds.
BATCH_RECORDS, BATCH_BYTES, BATCH_AGE = 1_000, 1 << 20, 0.2

# Seconds between two looks for files that dead processes left, and between two words on a failure that lasts.
ADOPT_INTERVAL, LOG_INTERVAL = 10, 60

# While somebody waits in `flush`, a pause between two tries ends after so many seconds.
FLUSH_PAUSE = 0.5

# Seconds that a record of an unknown account waits for its sign-up, and between two resent batches of such records.
HOLD, RESEND_INTERVAL = 15 * 60, 2


@dataclass(slots=True)
class Receipt:
    """The state of one record beside its line."""

    callback: Callable[[Refusal], None] | None = None
    # When the record began to wait for its account's sign-up, in seconds since 1970.
    held_since: float | None = None
    # Whether the application knows of its rejection.
    is_reported: bool = False


class Batch:
    """Events as JSON lines. In a spool its file is locked for as long as its process lives."""

    def __init__(self, path: Path | None = None, file=None):
        self.lines, self.receipts, self.size = [], [], 0
        # Whether its records wait for a sign-up, and whether a caller of `flush` wants their verdicts now.
        self.is_held = self.is_flushed = False
        self.path, self.file, self.begun = path, file, time.monotonic()

    @staticmethod
    def in_spool(folder: Path) -> "Batch":
        # It gets its name once it is locked, so that nobody takes it for a dead process's.
        path = folder / f"{uuid.uuid4().hex}.jsonl"
        file = open(path.with_suffix(".new"), "xb", buffering=0)
        fcntl.flock(file, fcntl.LOCK_EX)
        path.with_suffix(".new").rename(path)
        return Batch(path, file)

    @staticmethod
    def adopt(path: Path) -> "Batch | None":
        try:
            file = open(path, "rb")
        except FileNotFoundError:
            return None
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            file.close()
            return None
        # A line that is cut off is of a `record` that never returned.
        batch = Batch(path, file)
        batch.lines = [line for line in file.read().split(b"\n") if _is_json(line)]
        batch.receipts = [Receipt() for _ in batch.lines]
        return batch

    def add(self, line: bytes, receipt: Receipt):
        if self.file and self.file.write(b"\n" + line) <= len(line):
            raise OSError(f"cannot write to {self.path} because the disk is full; the record was not buffered")
        self.lines.append(line)
        self.receipts.append(receipt)
        self.size += len(line)

    def is_full(self) -> bool:
        return len(self.lines) >= BATCH_RECORDS or self.size >= BATCH_BYTES

    def forget(self):
        if self.file:
            self.path.unlink(missing_ok=True)
            self.file.close()


class Buffer:
    """One for each client and process."""

    def __init__(self, transport, on_refused, spool: Path | None, records_max: int, waits: bool):
        self._transport, self._on_refused, self._spool = transport, on_refused, spool
        self._records_max, self._waits = records_max, waits
        self._changed = threading.Condition()
        self._batches: collections.deque[Batch] = collections.deque()
        self._open: Batch | None = None
        # The records of unknown accounts, outside the queue so that they delay no others.
        self._held: collections.deque[Batch] = collections.deque()
        self._resend_at = 0.0
        # Records since the start: taken, and with a verdict.
        self._taken = self._answered = 0
        self._flushes = 0
        self._is_closed, self._logged = False, -LOG_INTERVAL
        self.failure = "no response yet"
        with self._changed:
            self._adopt()
        self._thread = threading.Thread(target=self._run, name="reckoner", daemon=True)
        self._thread.start()
        shutdown.register(self)

    def add(self, line: bytes, callback):
        shutdown.watch_signals()
        # A callback that records must not wait for its own thread.
        may_wait = threading.current_thread() is not self._thread
        with self._changed:
            while self._taken - self._answered >= self._records_max and may_wait:
                if not self._waits:
                    raise BufferFull(f"the buffer is full with {self._records_max} unacknowledged records: {self.failure}")
                self._changed.wait()
            with shutdown.uninterrupted():
                if self._open is None or self._open.is_full():
                    self._batches.append(Batch.in_spool(self._spool) if self._spool else Batch())
                    self._open = self._batches[-1]
                    self._changed.notify_all()
                self._open.add(line, Receipt(callback))
                self._taken += 1
        if may_wait and (left := shutdown.seconds_left()):
            self._await_verdicts(left)

    def flush(self, timeout: float | None) -> int:
        """Waits for the verdicts of what was taken so far; answers how many are still missing."""
        begun = time.monotonic()
        if missing := self._await_verdicts(timeout):
            return missing
        with shutdown.uninterrupted(), self._changed:
            self._resend(len(self._held))
            resent = [batch for batch in self._batches if batch.is_held]
            for batch in resent:
                batch.is_flushed = True
        return self._await_verdicts(timeout and begun + timeout - time.monotonic()) if resent else 0

    def drain(self, timeout: float | None, is_final: bool = True) -> None:
        """Flushes, and logs how many records are left. If they would be lost, it also waits for sign-ups."""
        deadline = time.monotonic() + (threading.TIMEOUT_MAX if timeout is None else timeout)
        # The second wait is for the records of callbacks.
        while not (missing := self.flush(deadline - time.monotonic()) or self._await_verdicts(deadline - time.monotonic())):
            if not self._held or self._spool or not is_final or deadline - time.monotonic() < 2 * FLUSH_PAUSE:
                break
            time.sleep(FLUSH_PAUSE)
        if unsent := missing + self._count_held():
            fate = "remain in the spool" if self._spool else "are lost" if is_final else "are lost if the process ends now"
            log.error("%d unacknowledged records %s: %s", unsent, fate, self.failure)

    def _await_verdicts(self, timeout: float | None) -> int:
        with self._changed:
            wanted, self._open = self._taken, None
            self._flushes += 1
            self._changed.notify_all()
            try:
                self._changed.wait_for(lambda: self._answered >= wanted, timeout)
            finally:
                self._flushes -= 1
            return max(0, wanted - self._answered)

    def close(self):
        """Ends the thread. What has no verdict stays in the spool for others."""
        shutdown.unregister(self)
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def disown(self):
        """In a forked child: the records are the parent's, and its locks must end with it."""
        for batch in (*self._batches, *self._held):
            if batch.file:
                batch.file.close()

    def _adopt(self):
        for path in self._spool.glob("*.jsonl") if self._spool else []:
            if self._taken - self._answered >= self._records_max // 2 + 1:
                return
            if batch := Batch.adopt(path):
                self._batches.append(batch)
                self._taken += len(batch.lines)

    def _run(self):
        while batch := self._next():
            if batch.lines and not self._send(batch):
                break
            self._limit_held()
            with self._changed:
                self._batches.popleft().forget()
                self._answered += len(batch.lines)
                if not self._batches and batch.file and not batch.size:
                    self._adopt()
                self._changed.notify_all()
        self.disown()

    def _next(self) -> Batch | None:
        with self._changed:
            while not self._is_closed:
                if self._held and time.monotonic() >= self._resend_at:
                    self._resend(1)
                if not self._batches:
                    if not self._changed.wait(self._resend_at - time.monotonic() if self._held else ADOPT_INTERVAL):
                        self._adopt()
                elif self._batches[0] is not self._open:
                    return self._batches[0]
                elif (left := self._open.begun + BATCH_AGE - time.monotonic()) > 0:
                    self._changed.wait(left)
                else:
                    self._open = None
        return None

    def _send(self, batch: Batch) -> bool:
        """Goes on until there are verdicts: records are not wrong because a token or an address is."""
        body = b"[" + b",".join(batch.lines) + b"]"
        headers = with_key({"content-type": "application/cloudevents-batch+json"})
        for tries in range(2**62):
            try:
                if batch.file and tries == 0:
                    os.fsync(batch.file.fileno())
                status, answer, retry_after = self._transport.once("POST", "/v1/events?verdicts=problems", body, headers, 40)
            except Exception as error:  # the thread must outlive whatever goes wrong
                status, answer, retry_after = 500, {"reason": "FAILED", "detail": repr(error)}, None
            if "counts" in answer and not is_retried(status):
                for verdict in answer["events"]:
                    self._tell(batch, verdict)
                for usage in answer.get("unpriced", []):
                    warn_rarely(f"this usage was counted but has no price; add a SKU for it: {json.dumps(usage)}")
                return True

            self.failure = f"{answer.get('reason', status)}: {answer.get('detail', 'some records must be resent')}"
            if (tries >= 5 or not is_retried(status)) and time.monotonic() - self._logged >= LOG_INTERVAL:
                self._logged = time.monotonic()
                log.warning("cannot deliver usage records; they stay buffered and will be retried: %s", self.failure)
            if not self._pause(pause(tries, retry_after)):
                return False

    def _pause(self, seconds: float) -> bool:
        """Answers whether to go on. A process that ends must not sleep through its last seconds."""
        begun = time.monotonic()
        with self._changed:
            while not self._is_closed:
                left = begun + (min(seconds, FLUSH_PAUSE) if self._flushes else seconds) - time.monotonic()
                if left <= 0:
                    return True
                self._changed.wait(left)
        return False

    def _tell(self, batch: Batch, verdict: dict):
        event = json.loads(batch.lines[verdict["index"]])
        if verdict["verdict"] != "refused":
            warn_rarely(f"meter {event['type']} ignores these fields: {', '.join(verdict['ignored'])}")
            return
        receipt, reason, detail = batch.receipts[verdict["index"]], verdict["reason"], verdict["detail"]
        if reason == "UNKNOWN_ACCOUNT":
            now = time.time()
            if receipt.held_since is None:
                # An adopted record may have waited in earlier processes.
                receipt.held_since = now if batch.size else min(now, parse_instant(event["time"]).timestamp())
            if now - receipt.held_since < HOLD and self._hold(batch.lines[verdict["index"]], receipt):
                self.failure = f"{reason}: {detail}"
                if not batch.is_flushed or receipt.is_reported:
                    return
                detail += "; the client keeps the record for a while, in case the account is about to be created"
        self._refuse(receipt, Refusal(event, reason, detail))

    def _hold(self, line: bytes, receipt: Receipt) -> bool:
        """Returns False if the spool cannot take the record."""
        with self._changed:
            if not self._held:
                self._resend_at = time.monotonic() + RESEND_INTERVAL
            try:
                if not self._held or self._held[-1].is_full():
                    self._held.append(Batch.in_spool(self._spool) if self._spool else Batch())
                    self._held[-1].is_held = True
                self._held[-1].add(line, receipt)
            except OSError:
                return False
        return True

    def _count_held(self) -> int:
        with self._changed:
            return sum(len(batch.lines) for batch in self._held)

    def _limit_held(self) -> None:
        """Gives up the batches that are next in line. Half of the buffer stays free for new records during a resend."""
        while True:
            with self._changed:
                if self._count_held() <= (self._records_max + 1) // 2:
                    return
                batch = self._held.popleft()
            for event, receipt in zip(map(json.loads, batch.lines), batch.receipts):
                detail = f"account '{event['subject']}' is unknown, and too many records are waiting for a sign-up"
                self._refuse(receipt, Refusal(event, "UNKNOWN_ACCOUNT", detail))
            batch.forget()

    def _resend(self, batches: int) -> None:
        for _ in range(batches):
            self._batches.append(self._held.popleft())
            self._taken += len(self._batches[-1].lines)
            self._resend_at = time.monotonic() + RESEND_INTERVAL

    def _refuse(self, receipt: Receipt, refusal: Refusal) -> None:
        """A callback hears of a record only once."""
        callback = None if receipt.is_reported else receipt.callback or self._on_refused
        receipt.is_reported = True
        try:
            (callback or _warn)(refusal)
        except Exception:
            log.exception("the on_refused callback raised an exception for %s", refusal)


def warn_rarely(message: str):
    """Logs each message once a minute, so that a frequent warning hides no other."""
    _warn_once(message, time.monotonic() // LOG_INTERVAL)


@functools.lru_cache(maxsize=1_000)
def _warn_once(message: str, _interval: float):
    log.warning("%s", message)


def _warn(refusal: Refusal):
    log.warning("record %s was rejected: %s: %s", refusal.event["id"], refusal.reason, refusal.detail)


def _is_json(line: bytes) -> bool:
    try:
        return isinstance(json.loads(line), dict)
    except ValueError:
        return False
