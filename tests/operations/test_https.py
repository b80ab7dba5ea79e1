"""Outgoing HTTPS: webhooks and provider calls over TLS, directly and through a CONNECT proxy."""

import base64
import contextlib
import os
import re
import select
import socket
import ssl
import subprocess
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import tools
from harness import ROOT, Installation, wait_until

# A node does not take this for loopback, yet a call that missed the proxy would stay on this machine.
REMOTE = "0.0.0.0"
CREDENTIALS = "Basic " + base64.b64encode(b"ann:open@sesame").decode()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    timeout = 30

    def log_message(self, *_):
        pass

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Receiver(Handler):
    """A webhook endpoint, and a payment provider with an empty transaction log."""

    def do_GET(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.requests.append((self.path, self.client_address, self.headers))
        self.answer(200, b"[]")

    def do_POST(self):
        self.do_GET()


class Proxy(Handler):
    """Opens every tunnel to the test's receiver."""

    def do_CONNECT(self):
        self.close_connection = True
        if self.headers["proxy-authorization"] != CREDENTIALS:
            self.answer(407)
            return
        with socket.create_connection(self.server.receiver) as upstream:
            self.server.requests.append((self.path, upstream.getsockname()))
            self.answer(200)
            other = {self.connection: upstream, upstream: self.connection}
            while ready := select.select(list(other), [], [], self.timeout)[0]:
                if not (data := ready[0].recv(65536)):
                    break
                other[ready[0]].sendall(data)


class Server(ThreadingHTTPServer):
    def __init__(self, handler, tls=None):
        super().__init__(("127.0.0.1", 0), handler)
        self.tls, self.requests = tls, []

    def finish_request(self, request, address):
        # Nodes are killed, and some reject the certificate.
        with contextlib.suppress(OSError), self.tls.wrap_socket(request, True) if self.tls else request as stream:
            super().finish_request(stream, address)


class OutgoingHttps(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.certificate("receiver"), self.folder / "receiver.key")
        self.receiver, self.proxy = self.listen(Receiver, tls), self.listen(Proxy)
        self.proxy.receiver = self.receiver.server_address
        self.remote = f"{REMOTE}:{self.receiver.server_port}"
        self.proxy_address = f"localhost:{self.proxy.server_port}"

        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        for name in list(self.node.environment):
            if name.upper().endswith("_PROXY") or name.startswith("SSL_CERT_"):
                del self.node.environment[name]

    def certificate(self, name):
        command = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
        command += f" -addext subjectAltName=IP:{REMOTE},IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"
        command += f" -keyout {name}.key -out {name}.pem"
        subprocess.run([tools.program("openssl"), *command.split()], cwd=self.folder, check=True, capture_output=True)
        return str(self.folder / f"{name}.pem")

    def listen(self, handler, tls=None):
        server = self.enterContext(Server(handler, tls))
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def start(self, **variables):
        self.node.environment |= {
            "HTTPS_PROXY": f"http://ann:open%40sesame@{self.proxy_address}",
            "SSL_CERT_FILE": str(self.folder / "receiver.pem"),
            "RECKONER_NODE_WEBHOOK_NETWORKS": f"{REMOTE}/32",
        } | variables
        self.node.serve("data", flags="--shards 1 --test-clock 2026-01-15T09:00:00Z")
        self.node.run(f"apply -f {ROOT}/examples/ai-api/prices.yaml")

    def register(self, name, origin):
        self.node.run(f"endpoints put {name} --url {origin}/hidden/{name} --type customer.created")

    def sign_up(self, customer):
        self.node.run(f"customers create {customer} --plan free")

    def received(self, prefix, count=1, server=None):
        def matching():
            return [request for request in (server or self.receiver).requests if request[0].startswith(prefix)]

        wait_until(f"{prefix} is called", lambda: len(matching()) >= count)
        return matching()

    def failure(self):
        """The text of `work list` once the endpoint has been failing for long enough to be listed."""
        wait_until("a delivery fails", lambda: re.search('answer="failed"} [1-9]', self.node.metrics()))
        self.node.run("cluster clock --days 1")
        wait_until("the endpoint is listed", lambda: "endpoint" in self.node.run("work list", (0, 1)))
        return " ".join(self.node.run("work list", (0, 1)).split())

    def test_webhooks_and_provider_calls_use_tunnels_and_reuse_them(self):
        self.start(RECKONER_NODE_PAYMENT_PROVIDER=f"https://{self.remote}")
        self.register("shop", f"https://{self.remote}")
        for count in range(1, 5):
            self.sign_up(f"c{count}")
            webhooks = self.received("/hidden/shop", count)

        for _, source, headers in webhooks + self.received("/book"):
            self.assertIn((self.remote, source), self.proxy.requests)
            self.assertNotIn("proxy-authorization", headers)
        self.assertLess(len({source for _, source, _ in webhooks}), len(webhooks))

    def test_loopback_and_no_proxy_hosts_are_called_directly(self):
        self.start(NO_PROXY=REMOTE, RECKONER_NODE_WEBHOOK_NETWORKS=f"{REMOTE}/32,127.0.0.1/32")
        self.register("listed", f"https://{self.remote}")
        self.register("local", f"https://127.0.0.1:{self.receiver.server_port}")
        self.sign_up("ada")
        self.received("/hidden/listed")
        self.received("/hidden/local")
        self.assertEqual(self.proxy.requests, [])

    def test_a_proxy_does_not_lift_the_address_rules(self):
        self.start(RECKONER_NODE_WEBHOOK_NETWORKS="127.0.0.1/32")
        attempt = self.node.attempt(f"endpoints put shop --url https://{self.remote}/")
        self.assertIn("not a public address", attempt.stderr)

    def test_a_wrong_password_is_reported_without_secrets(self):
        self.start(HTTPS_PROXY=f"http://ann:closed-sesame@{self.proxy_address}")
        self.register("shop", f"https://{self.remote}")
        self.sign_up("ada")
        failure = self.failure()
        self.assertIn(f"cannot connect to {REMOTE} through the proxy {self.proxy_address}", failure)
        self.assertIn("proxy authorization required", failure)
        self.assertNotRegex(failure + (self.folder / "node.log").read_text(), "sesame|hidden")

    def test_the_certificate_is_verified_inside_a_tunnel(self):
        self.start(SSL_CERT_FILE=self.certificate("stranger"))
        self.register("shop", f"https://{self.remote}")
        self.sign_up("ada")
        self.assertIn("UnknownIssuer", self.failure())
        self.assertEqual(self.receiver.requests, [])
        self.assertEqual(self.proxy.requests[0][0], self.remote)

    def test_a_machine_without_roots_makes_plain_calls(self):
        plain = self.listen(Receiver)
        self.start(SSL_CERT_FILE=os.devnull)
        self.register("plain", f"http://{REMOTE}:{plain.server_port}")
        self.register("shop", f"https://{self.remote}")
        self.sign_up("ada")
        self.received("/hidden/plain", server=plain)
        self.assertIn("no root certificates", self.failure())
