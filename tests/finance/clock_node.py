"""A node with a test clock and the prices of examples/ai-api. Its clock starts on 15 January 2026."""

import http.client
import json
import os
import tempfile
import unittest
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from harness import ROOT, Installation

EXAMPLE = ROOT / "examples/ai-api"


class ClockTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.node.environment["RECKONER_NODE_WEBHOOK_NETWORKS"] = "127.0.0.1/32"
        self.process = self.node.serve("data", flags="--shards 2 --test-clock 2026-01-15T09:00:00Z")
        self.node.run(f"apply -f {EXAMPLE}/prices.yaml")
        self.token = self.node.json("token create app --role billing --role producer --lifetime 1h")["text"]

    def send(self, request: str, body: object = None, **headers: str) -> tuple[int, Any, dict[str, str]]:
        """Makes a call such as `GET /v1/me`, and returns the status, the JSON and the headers."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"} | headers
        connection = http.client.HTTPConnection(self.node.address, timeout=120)
        try:
            method, path = request.split(" ")
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.load(response), dict(response.headers)
        finally:
            connection.close()

    def request(self, request: str, body: object = None) -> Any:
        status, reply, _ = self.send(request, body)
        self.assertIn(status, (200, 201), (request, reply))
        return reply

    def advance(self, to: str = "") -> None:
        self.node.run(f"cluster clock --to {to}" if to else "cluster clock --days 0")


def choose_card(url: str, token: str) -> int:
    """Submits the form of the sandbox's hosted page, and returns the status."""
    page = urlsplit(url)
    connection = http.client.HTTPConnection(page.netloc, timeout=120)
    try:
        connection.request("POST", page.path, f"token={token}")
        return connection.getresponse().status
    finally:
        connection.close()
