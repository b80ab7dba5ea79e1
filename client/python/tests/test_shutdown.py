"""Each way for a process to stop delivers its records and keeps its exit status."""

import subprocess
import sys
import unittest
from pathlib import Path
from signal import SIGINT, SIGTERM

SOURCE = Path(__file__).resolve().parent.parent / "src"

# The node fails once, and then prints a "+" for each record that it counts.
PROGRAM = """
import asyncio, atexit, json, multiprocessing, os, sys, threading, time
from signal import *
signal(SIGINT, default_int_handler)  # A job in the background inherits SIG_IGN.
{before}
sys.path.insert(0, {source!r})
import reckoner
statuses = [503]
def once(self, verb, path, body, *_):
    if statuses:
        return statuses.pop(), dict(reason="DOWN"), None
    os.write(1, b"+" * len(json.loads(body)))
    return 200, dict(counts=0, events=[]), None
reckoner.transport.Transport.once = once
clients = []
def record():
    clients[:] = clients or [reckoner.Reckoner("http://127.0.0.1:1", "jwt")]
    clients[0].record("m", "a", 1)
def kill(number=SIGTERM):
    os.kill(os.getpid(), number)
def again(number, _):
    record(); signal(number, SIG_DFL); kill(number)
def run(task):
    task.start(); task.join()
fork = multiprocessing.get_context("fork").Process
{code}
"""

ASYNC = """
async def main():
    stop, client = asyncio.Event(), reckoner.AsyncReckoner("http://127.0.0.1:1", "jwt")
    asyncio.get_running_loop().add_signal_handler(SIGTERM, stop.set)
    client.record("m", "a", 1); kill()
    await stop.wait()
    client.record("m", "a", 1)
asyncio.run(main())
"""

# The signal arrives while `record` changes the buffer.
INSIDE_RECORD = """
add = reckoner.buffer.Batch.add
reckoner.buffer.Batch.add = lambda *arguments: (kill(), add(*arguments))
signal(SIGTERM, lambda *_: None); record()
"""


def run(code: str, before: str = "") -> subprocess.CompletedProcess[str]:
    program = PROGRAM.format(before=before, source=str(SOURCE), code=code)
    return subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=30, check=False)


class ShutdownTest(unittest.TestCase):
    def check(self, code: str, status: int, records: int, before: str = "") -> None:
        with self.subTest(code):
            ended = run(code, before)
            self.assertEqual((ended.returncode, ended.stdout), (status, "+" * records), ended.stderr)
            self.assertNotIn("unacknowledged", ended.stderr)

    def test_an_exit(self) -> None:
        self.check("record(); 1 / 0", 1, 1)
        self.check("record(); sys.exit(3)", 3, 2, before="atexit.register(lambda: record())")

    def test_a_signal_without_a_handler(self) -> None:
        self.check("record(); kill(SIGINT)", -SIGINT, 1)
        self.check("run(threading.Thread(target=record)); kill()", -SIGTERM, 1)
        self.check("record(); kill()", 0, 1, before="signal(SIGTERM, SIG_IGN)")

    def test_a_signal_with_a_handler(self) -> None:
        self.check("record(); kill()", 7, 1, before="signal(SIGTERM, lambda *_: os._exit(7))")
        self.check("record(); signal(SIGINT, again); record(); kill(SIGINT)", -SIGINT, 3)
        self.check("record(); old = signal(SIGTERM, lambda *given: (old(*given), sys.exit(7))); kill()", 7, 1)
        self.check(ASYNC, 0, 2)
        self.check(INSIDE_RECORD, 0, 1)

    def test_a_forked_process(self) -> None:
        self.check("record(); run(fork(target=record)); run(fork(target=lambda: (record(), kill())))", 0, 3)
        self.check("child = fork(target=pause); child.start(); child.terminate(); child.join()", 0, 0)

    def test_a_stop_without_a_cluster_ends_in_time_and_logs_the_loss(self) -> None:
        ended = run("reckoner.shutdown.EXIT_PATIENCE = 0.3; statuses *= 1000; record(); kill()")
        self.assertEqual(ended.returncode, -SIGTERM)
        self.assertIn("1 unacknowledged records are lost", ended.stderr)
