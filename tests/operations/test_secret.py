"""The cluster secret of three nodes is rotated by rolling restarts, over TLS and while usage is written."""

import contextlib
import email
import email.policy
import hashlib
import http.client
import http.server
import json
import os
import re
import socketserver
import ssl
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from pathlib import Path

import tools
from harness import Installation, free_address, wait_until

reckoner, client_transport = tools.module("reckoner"), tools.module("reckoner.transport")

CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2020-01
issuer: { name: Example Cloud Ltd }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "1" }]
terms: [{ name: standard }]
"""
OLD, NEW = (hashlib.sha256(name).hexdigest() for name in (b"old", b"new"))
WARNING = "several active secrets"


class MailHandler(socketserver.StreamRequestHandler):
    def handle(self):
        # A node that stops resets its pooled connection.
        with contextlib.suppress(ConnectionError):
            self.receive()

    def receive(self):
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.startswith(b"DATA"):
                self.wfile.write(b"354 continue\r\n")
                lines = []
                while (line := self.rfile.readline()) not in (b".\r\n", b""):
                    lines.append(line.removeprefix(b"."))
                self.server.received.append(email.message_from_bytes(b"".join(lines), policy=email.policy.default))
            self.wfile.write(b"250 OK\r\n")


class WebhookHandler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.received.append((self.headers, self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class TestRotation(unittest.TestCase):
    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        smtp, self.mails = self.listen(MailHandler)
        self.receiver, self.webhooks = self.listen(WebhookHandler)
        self.cluster = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.addresses, self.nodes = [free_address() for _ in range(3)], {}
        self.write(
            "node.toml",
            f'tls_always = true\nsmtp_server = "smtp://{smtp}"\nmail_from = "billing@example.com"\n'
            'public_url = "https://billing.example.com"\nwebhook_networks = ["127.0.0.1/32"]\n',
        )
        self.cluster.environment |= {
            "RECKONER_ENDPOINT": ",".join(self.addresses),
            "RECKONER_SECRET_FILE": self.write("administrator.secret", OLD),
        }
        for at in range(3):
            self.start(at, OLD)
        init = f"cluster init --shards 1 --endpoint {self.addresses[0]}"
        wait_until("the cluster is founded", lambda: self.cluster.attempt(init).returncode == 0)
        self.wait_until_healthy()

    def listen(self, handler):
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler))
        server.daemon_threads, server.received = True, []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_address[1]}", server.received

    def write(self, name, text):
        path = self.cluster.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return str(path)

    def start(self, at, secrets):
        flags = f"--secret {self.write(f'{at}.secret', secrets)} --listen {self.addresses[at]}"
        line = f"serve --config node.toml --data-dir data-{at} {flags} --join {','.join(self.addresses)}"
        self.nodes[at] = self.cluster.spawn(line, f"{at}.log")

    def log(self, at):
        return (self.cluster.folder / f"{at}.log").read_text()

    def wait_until_healthy(self):
        wait_until("the nodes are ready", lambda: all("ready on" in self.log(at) for at in range(3)))
        wait_until("the cluster is healthy", lambda: self.cluster.attempt("cluster status --wait 3").returncode == 0)

    def roll_out(self, secrets):
        """Restarts the nodes one by one. Usage must be accepted while each is down, so the other two work together."""
        for at in range(3):
            self.cluster.stop(self.nodes[at])
            before = self.written
            wait_until("usage is written", lambda before=before: self.written > before + 1 or self.writer.done())
            self.start(at, secrets)
            self.wait_until_healthy()

    def write_usage(self, start, end):
        while not end.wait(0.05):
            row = {"id": f"r-{self.written}", "account": "acme", "service": "api", "usage_type": "calls"}
            body = {"producer": "web", "rows": [row | {"quantity": "1", "start": start}]}
            self.call("POST /v1/usage", self.token, body, self.producer)
            self.written += 1

    def call(self, request, token, body=None, transport=None, key=""):
        """Calls with the Python client, which verifies the node by the token's fingerprint."""
        transport = transport or client_transport.Transport(self.addresses, token, None)
        headers = {"content-type": "application/json"} | ({"idempotency-key": key} if key else {})
        return transport.call(*request.split(), None if body is None else json.dumps(body).encode(), headers, 30)

    def get(self, path, authority, token=""):
        """Calls as curl does with a saved ca.pem."""
        context = ssl.create_default_context(cadata=authority)
        connection = http.client.HTTPSConnection(self.addresses[0], context=context, timeout=30)
        self.addCleanup(connection.close)
        connection.request("GET", path, headers={"authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return response.status, response.read().decode()

    def assert_released_clients_work(self, token, authority):
        """They request no authority, expect a single one, and accept no intermediate certificate."""
        pem = self.get("/v1/authority", authority)[1]
        self.assertEqual(pem.count("BEGIN CERTIFICATE"), 1)
        self.assertEqual(
            client_transport.fingerprint(ssl.PEM_cert_to_DER_cert(pem)), client_transport.authority_of(token)
        )
        plain = http.client.HTTPConnection(self.addresses[0], timeout=30)
        plain.connect()
        ssl.create_default_context(cadata=pem).wrap_socket(
            plain.sock, server_hostname=client_transport.CLUSTER_NAME
        ).close()

    def put_endpoint(self):
        return self.cluster.json(f"endpoints put shop --url http://{self.receiver}/ --type payment.received")["secret"]

    def next_webhook(self, amount):
        self.cluster.run(f"payments receive --customer acme --reference cash-{amount} --amount {amount}")

        def found():
            return [request for request in self.webhooks if json.loads(request[1])["data"]["amount"] == amount]

        wait_until("the webhook arrives", found)
        return found()[0]

    def mailed_link(self):
        cycle = f"{datetime.now(timezone.utc).replace(day=1) - timedelta(days=40):%Y-%m}"
        self.cluster.run(f"apply -f {self.write('shop.yaml', CATALOGUE)}")
        customers = self.write("customers.csv", "customer,name,email\nacme,Acme Ltd,acme@example.com\n")
        self.cluster.run(f"customers import {customers} --since {cycle}-01 --close manual")
        usage = self.write(
            "usage.csv", f"id,account,service,usage_type,quantity,start\na,acme,api,calls,90,{cycle}-05\n"
        )
        self.cluster.run(f"usage push -f {usage}")
        self.cluster.run(f"cycles close --all --cycle {cycle}")
        wait_until("the invoice is mailed", lambda: self.mails)
        return re.search(r"https://billing.example.com/c/#(\S+)", self.mails[0].get_body().get_content())[1]

    def use_token(self, token):
        self.token, self.producer = token, client_transport.Transport(self.addresses, token, None)

    def test_the_secret_is_rotated_without_a_stop(self):
        cluster, bills = self.cluster, "/v1/customers/acme/bills"
        link, old_authority, old_key = self.mailed_link(), cluster.run("authority"), self.put_endpoint()
        old_token = cluster.json("token create web --role billing --role producer")["text"]
        keyed = "POST /v1/customers/acme/links"
        stored_link = self.call(keyed, old_token, {}, key="first")

        self.use_token(old_token)
        self.written, start, end = 0, datetime.now(timezone.utc), threading.Event()
        self.writer = self.enterContext(ThreadPoolExecutor()).submit(self.write_usage, start.isoformat(), end)
        self.addCleanup(end.set)

        self.assertNotIn(WARNING, self.log(0))
        self.roll_out(f"{OLD}\n{NEW}\n")
        self.assertIn(WARNING, self.log(0))
        self.assert_released_clients_work(old_token, old_authority)
        both_authorities = cluster.run("authority")

        self.roll_out(f"\ufeff# Saved on Windows\r\nprevious {OLD}\r\n\r\n{NEW}\r\n")
        self.assert_released_clients_work(old_token, old_authority)
        new_token, new_key = cluster.json("token rotate web")["text"], self.put_endpoint()
        self.assertNotEqual(client_transport.authority_of(new_token), client_transport.authority_of(old_token))
        for token in (old_token, new_token):
            self.assertEqual(self.call(keyed, token, {}, key="first"), stored_link)
            self.assertEqual(self.get(bills, both_authorities, token)[0], 200)
        webhook = self.next_webhook("1.00")
        self.assertEqual(reckoner.verify_webhook(old_key, *webhook), reckoner.verify_webhook(new_key, *webhook))
        self.use_token(new_token)
        self.write("administrator.secret", NEW)

        self.roll_out(f"retired {OLD}\n{NEW}\n")
        end.set()
        self.writer.result()
        self.assertNotIn(WARNING, self.log(0))
        self.assert_released_clients_work(new_token, both_authorities)
        estimate = self.call(f"GET /v1/customers/acme/estimate?cycle={start:%Y-%m}", new_token)
        self.assertEqual(float(estimate["bills"][0]["detail"]["payable"]), self.written)
        for token in (link, stored_link["path"].removeprefix("/c/#")):
            self.assertEqual(self.get(bills, both_authorities, token)[0], 200)
        webhook = self.next_webhook("2.00")
        reckoner.verify_webhook(new_key, *webhook)
        self.assertRaises(reckoner.InvalidWebhook, reckoner.verify_webhook, old_key, *webhook)

        # With the second file the caller trusts the node, so it is the node that rejects the retired secret.
        for secrets in (OLD, f"{OLD}\n{NEW}"):
            line = f"token list --timeout 2 --secret {self.write('retired.secret', secrets)}"
            self.assertNotEqual(cluster.attempt(line).returncode, 0)
        cluster.run(f"token list --timeout 2 --secret {self.write('retired.secret', NEW)}")

        cluster.stop(self.nodes[0])
        self.start(0, NEW)
        self.wait_until_healthy()
        self.assertEqual(self.get(bills, both_authorities, link)[0], 401)
