"""Scheduled backups to a folder and to a real S3 server, and backups under load."""

import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import unittest
import urllib.request
from pathlib import Path

import tools
from harness import RELEASES, Installation, free_address, wait_until

CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2025-01
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
terms: [{ name: standard }]
"""
USER, PASSWORD = "reckoner", "not-a-real-password"


class S3Server:
    """MinIO on loopback, with the bucket `backups`."""

    def __init__(self, folder):
        self.folder, self.address = folder, free_address()
        self.start()
        signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{USER}:{PASSWORD}"]
        create = ["curl", "-sf", "--noproxy", "*", *signature, "-X", "PUT", f"http://{self.address}/backups"]
        wait_until("the bucket exists", lambda: subprocess.run(create, check=False).returncode == 0)

    def start(self):
        settings = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "HOME": str(self.folder)}
        settings |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off"}
        command = [tools.program("minio"), "server", "--quiet", "--address", self.address, self.folder / "s3"]
        self.process = subprocess.Popen(command, env=settings, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_until("the S3 server is ready", self.is_ready)

    def is_ready(self):
        try:
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            return opener.open(f"http://{self.address}/minio/health/cluster", timeout=5).status == 200
        except OSError:
            return False

    def stop(self):
        self.process.kill()
        self.process.wait()


class BackupTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.node.environment = {key: value for key, value in self.node.environment.items() if "AWS_" not in key}
        (self.folder / "shop.yaml").write_text(CATALOGUE)

    def configure(self, **settings):
        self.node.environment |= {f"RECKONER_NODE_{name.upper()}": str(value) for name, value in settings.items()}

    def bucket(self):
        self.s3 = S3Server(self.folder)
        self.addCleanup(self.s3.stop)
        self.node.environment |= {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}
        return f"s3://backups/prod?endpoint=http://{self.s3.address}"

    def open_shop(self, customers=1):
        self.node.run("apply -f shop.yaml")
        (self.folder / "customers.csv").write_text("customer\n" + "".join(f"c{at}\n" for at in range(customers)))
        self.node.run("customers import customers.csv --since 2025-01-01 --close manual")

    def push(self, cycle, calls, customers=1):
        rows = "".join(f"{cycle}-{calls}-{at},c{at},api,calls,{calls},{cycle}-05\n" for at in range(customers))
        (self.folder / "usage.csv").write_text("id,account,service,usage_type,quantity,start\n" + rows)
        self.node.run("usage push -f usage.csv")

    def payables(self):
        return [bill["payable"] for bill in self.node.json("bills list --customer c0")["bills"]]

    def backups(self, location):
        done = self.node.attempt(f"cluster backup list {location} -o json")
        return self.node.json(f"cluster backup list {location}")["backups"] if done.returncode == 0 else []

    def numbers(self, location):
        return [int(backup["id"].split("-")[1]) for backup in self.backups(location)]

    def fails(self, line, words):
        done = self.node.attempt(line)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(words, done.stderr)

    def warnings(self):
        return [own["message"] for own in self.node.json("cluster status")["warnings"] if own["kind"] == "backup"]

    def files(self, folder):
        return {path: path.read_bytes() for path in (self.folder / folder).rglob("*") if path.is_file()}

    def back_up(self):
        return self.node.json("cluster backup now")["id"]

    def test_a_cluster_returns_from_an_encrypted_bucket(self):
        location = self.bucket()
        (self.folder / "key").write_text(self.node.run("secret"))
        (self.folder / "key").chmod(0o600)
        self.configure(backup_to=location, backup_key_file="key")
        node = self.node.serve("data", flags="--shards 2")
        wait_until("the first backup exists", lambda: self.backups(location))

        self.open_shop(customers=2000)
        self.push("2025-01", 120, customers=2000)
        self.node.run("cycles close --all --cycle 2025-01")
        wait_until("the bill run is backed up", lambda: len(self.backups(location)) == 2)
        self.push("2025-02", 70)
        self.node.run("cycles close --customer c0 --cycle 2025-02")
        latest = self.node.json("cluster backup now")
        self.assertTrue(latest["encrypted"])
        self.assertLess(latest["uploaded_bytes"], latest["stored_bytes"] / 4)
        self.assertEqual(self.warnings(), [])

        self.node.stop(node, signal.SIGKILL)
        shutil.rmtree(self.folder / "data")
        self.fails(f"node restore --from {location} --data-dir new", "--key-file")
        backups = self.backups(location)
        for backup in backups:
            self.node.run(f"cluster backup verify {location} --backup {backup['id']} --key-file key")
        for data_dir, choice, bills in [("older", f"--backup {backups[1]['id']}", 1), ("new", "", 2)]:
            self.node.run(f"node restore --from {location} --key-file key --data-dir {data_dir} {choice}")
            node = self.node.serve(data_dir)
            self.assertEqual(sorted(self.payables(), key=float, reverse=True), ["12.00", "7.00"][:bills])
            if data_dir == "older":
                self.node.stop(node)

        # The copies have added nothing. The one that is resumed starts its own backups.
        self.assertEqual(self.backups(location), backups)
        self.node.run("payments reconcile --resume")
        wait_until("the new cluster is backed up", lambda: len(self.backups(location)) == len(backups) + 1)
        self.fails(f"cluster backup verify {location} --key-file key", "backups of 2 clusters")
        first = self.backups(location)[-1]["id"]
        newest = self.node.json(f"cluster backup verify {location} --backup {first} --key-file key")["cluster"]
        self.assertEqual(f"{newest[:8]}-1", first)

    def test_billing_goes_on_while_the_bucket_is_unreachable(self):
        location = self.bucket()
        self.s3.stop()
        self.configure(backup_to=location)
        self.node.serve("data", flags="--shards 2")
        self.open_shop()
        self.push("2025-01", 120)
        self.node.run("cycles close --all --cycle 2025-01")
        self.assertEqual(self.payables(), ["12.00"])
        self.fails("cluster backup now", "cannot access s3://backups/prod")
        self.assertIn("the scheduled backup fails", self.warnings()[0])
        self.assertEqual(self.node.metric("reckoner_backup_failing"), [1])

        self.s3.start()
        self.node.run("cluster backup now")
        wait_until("the warning ends", lambda: not self.warnings())
        self.node.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.fails(f"cluster backup list {location}", "SignatureDoesNotMatch")

    def test_a_folder_keeps_backups_for_the_retention(self):
        self.configure(backup_to="vault", backup_retention_days=2, backup_interval_minutes=1440)
        # Each pause of 25 hours counts as 24, which is half of the retention.
        days = [("01T09", [1]), ("01T20", [1]), ("02T10", [1, 2]), ("03T11", [1, 2, 3]), ("04T12", [2, 3, 4])]
        for now, numbers in days:
            self.node.set_clock(f"2026-10-{now}:00:00")
            node = self.node.serve("data")
            wait_until("the schedule has run", lambda: self.node.metric("reckoner_backup_uploaded_bytes"))
            wait_until(f"backups {numbers} are kept", lambda numbers=numbers: self.numbers("vault") == numbers)
            self.node.stop(node)
        for backup in self.backups("vault"):
            self.node.run(f"cluster backup verify vault --backup {backup['id']}")
        self.assertEqual([folder.stat().st_mode & 0o077 for folder in (self.folder / "vault").iterdir()], [0])

    def test_a_cluster_that_is_founded_again_has_its_own_series(self):
        addresses = {1: free_address(), 2: free_address()}
        members = ", ".join(f'{{ id = {node}, address = "{address}" }}' for node, address in addresses.items())
        for node, address in addresses.items():
            settings = f'node_id = {node}\nlisten = "{address}"\nmembers = [{members}]\nshards = 1\n'
            (self.folder / f"{node}.toml").write_text(settings)
        (self.folder / "secret").touch(0o600)
        (self.folder / "secret").write_text(self.node.run("secret"))
        self.node.environment |= {"RECKONER_SECRET_FILE": "secret", "RECKONER_ENDPOINT": addresses[1]}
        self.configure(backup_to="vault")

        def start(node, disk):
            return self.node.spawn(f"serve --config {node}.toml --data-dir {disk}-{node}", f"{node}.log")

        second = start(2, "lost")
        wait_until("member 2 waits", lambda: "waiting for member 1" in (self.folder / "2.log").read_text())
        first = start(1, "lost")
        self.node.run("cluster status --wait 2")
        self.open_shop()
        original = self.back_up()

        # The member that draws the id does not found another cluster beside the running one.
        self.node.stop(first, signal.SIGKILL)
        self.assertEqual(start(1, "new").wait(60), 5)
        self.node.stop(second, signal.SIGKILL)
        series = self.files("vault")
        for node in addresses:
            start(node, "new")
        self.node.run("cluster status --wait 2")
        self.assertNotEqual(self.back_up()[:8], original[:8])
        self.assertLessEqual(series.items(), self.files("vault").items())

        for line in ["cluster backup verify vault", "node restore --from vault --data-dir restored"]:
            self.fails(line, "choose with --backup")
        self.node.run(f"node restore --from vault --backup {original} --data-dir restored")
        self.node.serve("restored")
        self.node.run("accounts list --customer c0")

    def test_copies_leave_the_series_of_the_original_alone(self):
        self.configure(backup_to="vault")
        self.node.set_clock("2026-03-01T09:00:00")
        node = self.node.serve("data", flags="--shards 1")
        self.back_up()
        self.node.stop(node)
        # Without the file `place`, a copy looks like the original, as a clone of a whole volume does.
        shutil.copytree(self.folder / "data", self.folder / "clone", ignore=shutil.ignore_patterns("place"))
        node = self.node.serve("data")
        original = self.back_up()
        self.node.stop(node)
        shutil.copytree(self.folder / "data", self.folder / "copy")
        self.node.run("node restore --from vault --data-dir drill")
        [folder], series = (self.folder / "vault").iterdir(), self.files("vault")

        # All of the original's backups are past their retention by now.
        self.node.set_clock("2026-06-01T09:00:00")
        (self.folder / "mount").symlink_to("vault")
        for copy, location in [("clone", "mount"), ("copy", "vault"), ("drill", "vault")]:
            self.configure(backup_to=location)
            node = self.node.serve(copy)
            self.assertNotEqual(self.back_up()[:8], original[:8], copy)
            self.node.stop(node)
            self.assertEqual(self.files(folder), series, copy)
        self.assertEqual(len(list((self.folder / "vault").iterdir())), 4)
        self.fails("node restore --from vault --data-dir new", "choose with --backup")

        self.node.serve("data")
        self.assertEqual(self.back_up()[:8], original[:8])

    def test_a_series_of_release_0_3_0_goes_on(self):
        shutil.unpack_archive(RELEASES / "4c2a6c17/stored.tar.xz", self.folder)
        # This file would show that the unpacked directory is a copy.
        (self.folder / "data/place").unlink()
        self.node.set_clock(json.loads((self.folder / "manifest.json").read_text())["now"])
        self.configure(backup_to="scheduled", backup_key_file="backup.key")
        released = [backup["id"] for backup in self.backups("scheduled")]
        self.node.serve("data")
        wait_until("the upgrade ends", lambda: min(self.node.metric("reckoner_machine_version")) > 3)
        added = self.node.json("cluster backup now")
        self.assertLess(added["uploaded_bytes"], added["stored_bytes"])
        self.assertEqual(added["id"][:8], released[0][:8])
        self.assertEqual([backup["id"] for backup in self.backups("scheduled")][:3], released)
        self.node.run("cluster backup verify scheduled --key-file backup.key")

        (self.folder / "scheduled").rename(self.folder / "unmounted")
        self.fails("cluster backup now", "mount its volume")

    def test_a_backup_fails_loudly_until_its_volume_key_and_packs_are_back(self):
        key = self.folder / "key"
        key.touch(0o600)
        key.write_text(self.node.run("secret"))
        self.configure(backup_to="vault", backup_key_file="key")
        self.node.serve("data", flags="--shards 1")
        self.open_shop()
        self.back_up()

        def fails_loudly(words):
            before = self.files("vault")
            self.fails("cluster backup now", words)
            self.assertIn(words, self.warnings()[0])
            self.assertEqual(self.node.metric("reckoner_backup_failing"), [1])
            self.assertEqual(self.files("vault"), before)

        def recovers():
            self.node.run(f"cluster backup verify vault --backup {self.back_up()} --key-file key")
            wait_until("the warning ends", lambda: not self.warnings())

        vault = self.folder / "vault"
        unmounted = vault.rename(self.folder / "unmounted")
        vault.mkdir()
        fails_loudly("mount its volume")
        unmounted.rename(vault)
        recovers()

        old_key = key.read_text()
        key.write_text(self.node.run("secret"))
        fails_loudly("lacks the key")
        key.write_text(key.read_text() + old_key)
        recovers()

        newest = max(vault.rglob("*.pack"), key=lambda pack: pack.stat().st_mtime_ns)
        newest.write_bytes(bytes(newest.stat().st_size))
        fails_loudly(f"{newest.name}, which cannot be read")
        newest.unlink()
        recovers()

    def test_a_wrong_clock_expires_no_recent_backup(self):
        self.configure(backup_to="vault")
        taken = set()
        for day in ["2026-03-01", "2026-03-02", "2036-03-02", "2026-03-03"]:
            self.node.set_clock(f"{day}T09:00:00")
            node = self.node.serve("data", flags="--shards 1")
            newest = self.back_up()
            self.node.stop(node)
            self.assertNotIn(newest, taken)
            taken.add(newest)
            self.assertLessEqual(taken, {backup["id"] for backup in self.backups("vault")})
        self.assertEqual(self.backups("vault")[-1]["id"], newest)
        self.assertRegex(self.node.json("node restore --from vault --data-dir new")["resend_from"], "^2026-03-03")

    def test_retention_frees_a_full_volume(self):
        if subprocess.run([tools.program("unshare"), "-rm", "true"], check=False).returncode != 0:
            tools.missing("mount namespaces are not permitted")
        binary, wrapper = self.node.binary, self.folder / "with-small-volume"
        mount = 'mkdir vault && mount -t tmpfs -o size=1m tmpfs vault && exec "$0" "$@"'
        wrapper.write_text(f"#!/bin/sh\nexec unshare -rm sh -c '{mount}' '{binary}' \"$@\"\n")
        wrapper.chmod(0o700)
        self.configure(backup_to="vault")
        self.node.set_clock("2026-03-01T09:00:00")
        self.node.binary = wrapper
        vault = Path(f"/proc/{self.node.serve('data', flags='--shards 1').pid}/cwd/vault")
        self.node.binary = binary
        self.open_shop()
        for calls in range(1, 5):
            self.push("2026-02", calls)
            self.back_up()
        with self.assertRaises(OSError):
            (vault / "filler").write_bytes(bytes(1 << 20))

        before = self.files(vault)
        self.fails("cluster backup now", "No space left")
        self.assertEqual(self.files(vault), before)

        # The first attempt makes room, and the next one uses it.
        self.node.set_clock("2026-04-10T09:00:00")
        self.node.attempt("cluster backup now")
        newest = self.back_up()
        shutil.copytree(vault, self.folder / "copy")
        self.assertEqual([backup["started"][:7] for backup in self.backups("copy")].count("2026-03"), 1)
        self.node.run(f"cluster backup verify copy --backup {newest}")

    def test_the_endpoint_of_an_address_outranks_the_environment(self):
        location, other = self.bucket(), self.enterContext(socket.create_server(("127.0.0.1", 0)))
        for name in ["AWS_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"]:
            self.node.environment[name] = f"http://127.0.0.1:{other.getsockname()[1]}"
        self.configure(backup_to=location)
        self.node.serve("data", flags="--shards 1")
        self.node.run(f"cluster backup verify {location} --backup {self.back_up()}")
        self.node.run(f"archive set {location.replace('prod', 'usage')}")
        other.setblocking(False)
        self.assertRaises(BlockingIOError, other.accept)

    def test_backups_are_consistent_while_accounts_are_added_and_slots_move(self):
        self.node.set_clock("2025-01-10T09:00:00")
        self.node.serve("data", flags="--shards 4")
        self.open_shop()
        token, done, added = self.node.json("token create app --role billing")["text"], threading.Event(), []

        def add_accounts(worker):
            while not done.is_set():
                name = f"project-{worker}-{len(added)}"
                added.append((name, self.node.call("POST /v1/customers/c0/accounts", token, {"id": name})[0]))

        workers = [threading.Thread(target=add_accounts, args=(worker,)) for worker in range(3)]
        for worker in workers:
            worker.start()
        try:
            wait_until("accounts are being added", lambda: len(added) > 10)
            self.node.run("cluster shards scale 7 --apply")
            for copy in range(3):
                acknowledged = {name for name, status in added if status in (200, 201)}
                self.node.run(f"cluster backup --to backup{copy}")
                self.node.run(f"cluster backup verify backup{copy}")
        finally:
            done.set()
            for worker in workers:
                worker.join()
        files = [self.folder / "backup2", *(self.folder / "backup2").iterdir()]
        self.assertEqual({file.stat().st_mode & 0o077 for file in files}, {0})

        # An account is in its customer's shard and in another shard's directory. Usage needs both.
        self.node.stop(self.node.processes[0])
        self.node.run("node restore --from backup2 --data-dir new")
        self.node.serve("new")
        accounts = {row["account"] for row in self.node.json("accounts list --customer c0")["accounts"]}
        self.assertLessEqual(acknowledged, accounts)
        now = self.node.json("cluster status")["restore"]["restored_at"]
        rows = "".join(f"{name},{name},api,calls,10,{now}\n" for name in accounts)
        (self.folder / "usage.csv").write_text("id,account,service,usage_type,quantity,start\n" + rows)
        self.node.run("usage push -f usage.csv")
        estimate = self.node.json(f"bills estimate --customer c0 --cycle {now[:7]}")
        self.assertEqual([bill["payable"] for bill in estimate["bills"]], [f"{len(accounts)}.00"])

    def test_wrong_settings_stop_the_node_with_a_reason(self):
        for settings, words in [
            ({"backup_to": "s3://bucket?regoin=eu"}, "backup_to: the S3 address has the invalid option `regoin`"),
            ({"backup_to": "data/backups"}, "inside the data directory"),
            ({"backup_to": "vault", "backup_key_file": "missing"}, "backup_key_file: cannot read missing"),
        ]:
            self.configure(**settings)
            self.fails(f"serve --data-dir data --listen {free_address()}", words)
        self.fails("cluster backup list s3://bucket?endpoint=http://127.0.0.1:1", "no credentials")
