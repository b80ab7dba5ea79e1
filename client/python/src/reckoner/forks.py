"""Keeps forks and requests apart. A request takes locks of OpenSSL, of the resolver and of modules that are being imported;
a child that is forked meanwhile inherits them without the thread that would let go, and never sends."""

import contextlib
import os
import threading

# Seconds that a fork waits at most. A request that takes longer waits for the network, and holds no such lock then.
FORK_PATIENCE = 2

_changed, _requests, _forks = threading.Condition(), 0, 0


@contextlib.contextmanager
def no_fork():
    """A fork waits until this block has ended."""
    global _requests
    with _changed:
        _changed.wait_for(lambda: not _forks)
        _requests += 1
    try:
        yield
    finally:
        with _changed:
            _requests -= 1
            _changed.notify_all()


def _before():
    global _forks
    with _changed:
        _forks += 1
        _changed.wait_for(lambda: not _requests, FORK_PATIENCE)


def _in_parent():
    global _forks
    with _changed:
        _forks -= 1
        _changed.notify_all()


def _in_child():
    global _changed, _requests, _forks
    _changed, _requests, _forks = threading.Condition(), 0, 0


os.register_at_fork(before=_before, after_in_parent=_in_parent, after_in_child=_in_child)
