"""Sends the buffered records before the process ends: at exit, and on SIGTERM or SIGINT."""

import atexit
import contextlib
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, Protocol

# `signal.getsignal` is a hundred times slower, and each record asks twice.
from _signal import getsignal  # type: ignore[import-not-found]  # isort: skip

# Seconds that the buffers get when the process ends, and before a signal handler of the application runs.
EXIT_PATIENCE, HANDLER_PATIENCE = 10, 3

SIGNALS = (signal.SIGTERM, signal.SIGINT)

# The SIGINT handlers of these modules end in a normal exit, and asyncio must find them in place.
PYTHON_HANDLERS = ("_signal", "asyncio.runners")


class Sender(Protocol):
    def drain(self, timeout: float, is_final: bool = True) -> None: ...


_senders: set[Sender] = set()
_deadline = 0.0
_is_dying = _has_finalizer = False


class _ThreadState(threading.local):
    # The signals that arrived during `uninterrupted`; None outside it.
    deferred: list[Callable[[], None]] | None = None
    mask: set[int | signal.Signals]


_thread = _ThreadState()


def register(sender: Sender) -> None:
    global _has_finalizer
    _senders.add(sender)
    # A forked process of multiprocessing skips atexit.
    if not _has_finalizer and "multiprocessing.util" in sys.modules:
        multiprocessing = sys.modules["multiprocessing"]
        if multiprocessing.parent_process():
            multiprocessing.util.Finalize(None, _drain, exitpriority=0)
            _has_finalizer = True


def unregister(sender: Sender) -> None:
    _senders.discard(sender)


def seconds_left() -> float:
    """Positive while the process is stopping. A new record must then be sent before `record` returns."""
    return max(0.0, _deadline - time.monotonic())


def watch_signals() -> None:
    """Wraps the current signal handlers. It runs for each record, since the application can replace them any time."""
    for number in SIGNALS:
        handler = getsignal(number)
        if isinstance(handler, _Handler) or handler in (None, signal.SIG_IGN):
            continue
        if getattr(getattr(handler, "func", handler), "__module__", None) in PYTHON_HANDLERS:
            continue
        if threading.current_thread() is threading.main_thread():
            # A subinterpreter cannot have signal handlers.
            with contextlib.suppress(ValueError):
                signal.signal(number, _Handler(handler))


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Delays the signal handlers, which must not flush a buffer that their own thread has half changed."""
    _thread.deferred = []
    try:
        yield
    finally:
        deferred, _thread.deferred = _thread.deferred, None
        for handle in deferred or []:
            handle()


class _Handler:
    """Sends the records, and then does what the signal did before."""

    def __init__(self, previous: Any) -> None:
        self._previous = previous

    def __call__(self, number: int, frame: FrameType | None) -> None:
        global _deadline, _is_dying
        if _thread.deferred is not None:
            return _thread.deferred.append(lambda: self(number, frame))
        if _is_dying:
            return
        deadline = _deadline
        try:
            if callable(self._previous):
                # The application's handler may end the process without atexit.
                _drain(HANDLER_PATIENCE, is_final=False)
                self._previous(number, frame)
            # A newer handler that calls its predecessor has not asked for the default action.
            elif getsignal(number) is self:
                _is_dying = True
                _drain()
                signal.signal(number, signal.SIG_DFL)
                signal.raise_signal(number)
        finally:
            # Process 1 of a container survives the default action.
            _deadline, _is_dying = deadline, False


def _drain(patience: float | None = None, is_final: bool = True) -> None:
    global _deadline
    _deadline = time.monotonic() + (patience or EXIT_PATIENCE)
    for sender in list(_senders):
        # gevent forbids waiting in a signal handler, and the signal must still take effect.
        with contextlib.suppress(Exception):
            sender.drain(seconds_left(), is_final)


def _before_fork() -> None:
    """Python discards the signals that reach a child before it has started, unless they are blocked."""
    _thread.mask = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)


def _after_fork() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _thread.mask)


def _in_child() -> None:
    global _deadline, _is_dying, _has_finalizer
    _senders.clear()
    _deadline, _is_dying, _has_finalizer = 0.0, False, False
    _after_fork()


os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)
atexit.register(_drain)
# Only the main thread can set handlers, and it may never make a client or a record.
watch_signals()
