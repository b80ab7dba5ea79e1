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
from pathlib import Path

from .errors import BufferFull, Refusal, is_retried
from .transport import pause, with_key

log = logging.getLogger("reckoner")

# A batch leaves when it has so many records or bytes, or after so many seconds.
BATCH_RECORDS, BATCH_BYTES, BATCH_AGE = 1_000, 1 << 20, 0.2

# Seconds between two looks for files that dead processes left, and between two words on a failure that lasts.
ADOPT_INTERVAL, LOG_INTERVAL = 10, 60

# While somebody waits in `flush`, a pause between two tries ends after so many seconds.
FLUSH_PAUSE = 0.5


class Batch:
    """Events as JSON lines. In a spool its file is locked for as long as its process lives."""

    def __init__(self, path: Path | None = None, file=None):
        self.lines, self.callbacks, self.size = [], [], 0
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
        batch.callbacks = [None] * len(batch.lines)
        return batch

    def add(self, line: bytes, callback):
        if self.file and self.file.write(b"\n" + line) <= len(line):
            raise OSError(f"cannot write to {self.path} because the disk is full; the record was not buffered")
        self.lines.append(line)
        self.callbacks.append(callback)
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
        # Records since the start: taken, and with a verdict.
        self._taken = self._answered = 0
        self._flushes = 0
        self._is_closed, self._logged = False, -LOG_INTERVAL
        self.failure = "no response yet"
        with self._changed:
            self._adopt()
        self._thread = threading.Thread(target=self._run, name="reckoner", daemon=True)
        self._thread.start()

    def add(self, line: bytes, callback):
        with self._changed:
            # A callback that records must not wait for its own thread.
            while self._taken - self._answered >= self._records_max and threading.current_thread() is not self._thread:
                if not self._waits:
                    raise BufferFull(f"the buffer is full with {self._records_max} unacknowledged records: {self.failure}")
                self._changed.wait()
            if self._open is None or self._open.is_full():
                self._open = Batch.in_spool(self._spool) if self._spool else Batch()
                self._batches.append(self._open)
                self._changed.notify_all()
            self._open.add(line, callback)
            self._taken += 1

    def flush(self, timeout: float | None) -> int:
        """Waits for the verdicts of what was taken so far; answers how many are still missing."""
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
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def disown(self):
        """In a forked child: the records are the parent's, and its locks must end with it."""
        for batch in self._batches:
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
                if not self._batches:
                    if not self._changed.wait(ADOPT_INTERVAL):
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
        refusal = Refusal(event, verdict["reason"], verdict["detail"])
        try:
            (batch.callbacks[verdict["index"]] or self._on_refused or _warn)(refusal)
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
