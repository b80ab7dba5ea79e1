"""The Helm chart renders, and a node answers probes, load balancers and reflection clients, also while it waits."""

import os
import re
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

import tools
from harness import ROOT, Installation, free_address, wait_until

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))


def curl(*arguments, body=None):
    command = ["curl", "-sk", "--noproxy", "*", "-m", "30", *arguments, *(["--data-binary", "@-"] if body else [])]
    return subprocess.run(command, input=body, capture_output=True, check=False).stdout


def render(*values):
    """The chart's manifests with these values, on one line."""
    command = [
        tools.program("helm"),
        "template",
        "billing",
        ROOT / "node/deploy/helm",
        *(f"--set={value}" for value in values),
    ]
    return " ".join(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.split())


class Chart(unittest.TestCase):
    def test_pods_are_spread_over_zones(self):
        spread = "maxSkew: 1 topologyKey: topology.kubernetes.io/zone whenUnsatisfiable: "
        self.assertIn(spread + "ScheduleAnyway", render())
        self.assertIn(spread + "DoNotSchedule", render("requireZoneSpread=true"))

    def test_a_pod_gets_its_zone_from_one_source(self):
        field = 'name: RECKONER_NODE_ZONE valueFrom: { fieldRef: { fieldPath: "%s" } }'
        for values, expected in [
            ([], field % "metadata.labels['topology.kubernetes.io/zone']"),
            (["zoneField=spec.nodeName"], field % "spec.nodeName"),
            (["settings.zone=east"], 'name: RECKONER_NODE_ZONE value: "east"'),
        ]:
            manifests = render(*values)
            self.assertIn(expected, manifests)
            self.assertEqual(manifests.count("RECKONER_NODE_ZONE"), 1)
        self.assertNotIn("RECKONER_NODE_ZONE", render("zoneField="))

    def test_prometheus_scrapes_with_a_token_and_verifies_a_name_of_the_nodes(self):
        self.assertNotIn("PodMonitor", render() + render("podMonitor=null"))
        manifests = render("podMonitor.secret=scraper", "podMonitor.labels.release=monitoring")
        self.assertIn("kind: PodMonitor metadata: name: billing labels: release: monitoring", manifests)
        self.assertIn('scheme: https authorization: credentials: { name: "scraper", key: token }', manifests)
        self.assertIn('ca: secret: { name: "scraper", key: ca.pem }', manifests)
        [name] = re.findall(r"serverName: (\S+)", manifests)
        [hosts] = re.findall(r'RECKONER_NODE_HOSTS value: "(\S+)"', manifests)
        self.assertIn(name, hosts.split(","))


class Deployment(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.reckoner = self.enterContext(Installation(BINARY, self.folder))

    def test_a_node_that_waits_for_its_cluster_is_alive_and_not_ready(self):
        silent, address = self.enterContext(socket.socket()), free_address()
        silent.bind(("127.0.0.1", 0))
        self.reckoner.spawn(
            f"serve --data-dir data --listen {address} --join 127.0.0.1:{silent.getsockname()[1]}", "log"
        )
        wait_until("the node waits", lambda: "waiting for" in (self.folder / "log").read_text())
        for protocol, scheme in [("--http2", "https"), ("--http1.1", "https"), ("--http1.1", "http")]:
            for path, body, status in [
                ("/healthz", None, b"200"),
                ("/readyz", None, b"503"),
                ("/v1/events", b"{}", b"503"),
                ("/v1/usage", b"[]", b"503"),
            ]:
                answer = curl(protocol, "-w", "%{http_code}", f"{scheme}://{address}{path}", body=body)
                self.assertEqual(answer[-3:], status, (protocol, scheme, path))
                self.assertEqual(b"is not part of a cluster yet" in answer, status == b"503")

    def test_both_versions_of_reflection_list_the_services(self):
        self.reckoner.serve("data", flags="--shards 1")
        for version in ["v1", "v1alpha"]:
            url = f"http://{self.reckoner.address}/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
            # One message with an empty `list_services`.
            answer = curl(
                "--http2-prior-knowledge", "-H", "content-type: application/grpc", url, body=b"\0\0\0\0\2\x3a\0"
            )
            self.assertIn(b"reckoner.v1.Usage", answer, version)

    def test_the_demo_stays_at_the_given_address(self):
        address, log = free_address(), self.folder / "log"
        demo = self.reckoner.spawn(f"demo --stay --customers 10 --listen {address}", "log")
        wait_until("the demo is open", lambda: "#token=" in log.read_text() or demo.poll() is not None)
        self.assertIn(f"http://{address}/#token=", log.read_text())
        self.assertIn(b"<!doctype html>", curl(f"http://{address}/").lower())
        self.reckoner.stop(demo)
