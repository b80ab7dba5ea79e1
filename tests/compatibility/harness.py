"""Runs a `reckoner` binary as users do: nodes on loopback, commands, and HTTP calls, all under a clock that we set."""

import http.client
import json
import os
import shlex
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RELEASES = ROOT / "tests/releases"
TIMEOUT_SECONDS = 120


class Failure(Exception):
    """The binary did not do what was expected."""


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failure(f"{what}: found {found}, expected {expected}")
    print(f"  ok  {what}: {found}", flush=True)


def wait_until(what: str, is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_true():
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting until {what}")
        time.sleep(0.1)


def storage_format(data_dir: Path) -> int:
    return int(json.loads((data_dir / "identity.json").read_text())["format"])


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


class Installation:
    """A binary with a working folder, which is also its home directory and so holds the cluster's secret."""

    def __init__(self, binary: Path, folder: Path) -> None:
        self.binary, self.folder = binary.resolve(), folder
        inherited = {
            key: value for key, value in os.environ.items() if not key.startswith(("RECKONER_", "XDG_", "OTEL_"))
        }
        self.environment = inherited | {"HOME": str(folder), "COLUMNS": "1000"}
        self.processes: list[subprocess.Popen[bytes]] = []
        self.address = ""
        self.metrics_token = ""

    def __enter__(self) -> "Installation":  # noqa: PYI034 - typing.Self needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        while self.processes:
            self.stop(self.processes[-1], signal.SIGKILL)

    def set_clock(self, now: str) -> None:
        """Sets the wall clock of all processes, in UTC. Due dates, dunning and expiry then do not depend on today."""
        library, offset = self.folder / "clock.so", self.folder / "clock.offset"
        if not library.exists():
            source = ROOT / "tests/src/processes/wrong_machine.c"
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
            offset.write_bytes(bytes(16))
        ahead = int(datetime.fromisoformat(now + "+00:00").timestamp() * 1e9) - time.time_ns()
        # Running processes have the file mapped, so it must not be truncated.
        with offset.open("r+b") as file:
            file.write(struct.pack("qq", ahead, 0))
        self.environment |= {"LD_PRELOAD": str(library), "RECKONER_TESTS_TOLD": str(offset)}

    def spawn(self, line: str, log: str, binary: Path | None = None) -> subprocess.Popen[bytes]:
        with (self.folder / log).open("w") as output:
            command = [str(binary or self.binary), *shlex.split(line)]
            process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=output, stderr=output)
        self.processes.append(process)
        return process

    def stop(self, process: subprocess.Popen[bytes], how: signal.Signals = signal.SIGTERM) -> None:
        process.send_signal(how)
        process.wait(TIMEOUT_SECONDS)
        self.processes.remove(process)

    def serve(self, data_dir: str, address: str = "", flags: str = "") -> subprocess.Popen[bytes]:
        """Starts a single node, waits until it is ready, and directs commands and calls to it."""
        self.address = self.environment["RECKONER_ENDPOINT"] = address or free_address()
        node = self.spawn(f"serve --data-dir {data_dir} --listen {self.address} {flags}", "node.log")
        log = self.folder / "node.log"
        wait_until("the node is ready", lambda: "ready on" in log.read_text() or node.poll() is not None)
        if node.poll() is not None:
            raise Failure(f"the node did not start: {log.read_text()}")
        return node

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.binary), *shlex.split(line)]
        return subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=300, check=False
        )

    def run(self, line: str, exit_codes: tuple[int, ...] = (0,)) -> str:
        done = self.attempt(line)
        if done.returncode not in exit_codes:
            raise Failure(f"'reckoner {line}' exited with {done.returncode}: {done.stderr}{done.stdout[:2000]}")
        return done.stdout

    def json(self, line: str, exit_codes: tuple[int, ...] = (0,)) -> Any:
        return json.loads(self.run(f"{line} -o json", exit_codes))

    def call(
        self, request: str, token: str = "", body: object = None, headers: dict[str, str] | None = None
    ) -> tuple[int, Any]:
        """Makes an HTTP call such as `GET /v1/me`. Returns the status, and the body as JSON if it is JSON."""
        headers = (headers or {}) | ({"authorization": f"Bearer {token}"} if token else {})
        headers |= {} if body is None else {"content-type": "application/json"}
        method, path = request.split(" ")
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            text, is_json = response.read().decode(), "json" in response.headers.get("content-type", "")
            return response.status, json.loads(text) if is_json else text
        finally:
            connection.close()

    def metrics(self) -> str:
        """The node's metrics page. Creates a token if the node's cluster asks for one and does not know the last."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            status, page = self.call("GET /metrics", self.metrics_token)
            if status == 200:
                return str(page)
            # A node without a leader cannot look up a token that it does not know.
            if status not in (401, 429, 503) or time.monotonic() > deadline:
                raise Failure(f"/metrics returned {status}: {page}")
            if status == 401:
                create = f"token create metrics-{os.urandom(4).hex()} --role auditor --lifetime never"
                self.metrics_token = self.json(f"{create} --endpoint {self.address}")["text"]
            time.sleep(0.1)

    def metric(self, name: str) -> list[float]:
        """All values of a metric of the node, one for each set of labels."""
        lines = self.metrics().splitlines()
        return [float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{"))]
