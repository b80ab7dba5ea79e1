"""The systems that Reckoner is compared with. Each function returns the peer's CPU microseconds per unit of work.

The peers run on one node, on loopback. They do less than Reckoner: none parses HTTP or JSON, and none replicates.
"""

import itertools
import os
import random
import re
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PROGRAMS = ["redis-server", "duckdb", "initdb", "postgres", "psql", "pgbench"]
CUSTOMERS = 100_000
COUNTERS = 10
EVENTS = 400_000
BATCH = 10_000

COUNT_ONCE = """
local counted = 0
for at = 1, #ARGV, 4 do
  if redis.call('HSETNX', 's' .. ARGV[at], ARGV[at + 3], '') == 1 then
    redis.call('HINCRBY', ARGV[at], ARGV[at + 1], ARGV[at + 2])
    counted = counted + 1
  end
end
return counted
"""

# The first month of the `cloud` customers in src/scenario/population.rs. Only the statements after `.timer` count.
CLOSE = """
CREATE TABLE counters AS
SELECT n, 'c' || n AS customer, ['compute', 'storage', 'requests', 'transfer'][place // 2 + 1] AS sku,
  ['eu', 'us'][place % 2 + 1] AS region,
  ((((n * 2654435761 + 40504) % 4294967296) >> (3 * place)) % 900 + 1)::BIGINT AS quantity
FROM range({customers}) customers(n), range(8) places(place);
.timer on
CREATE TEMP TABLE lines AS
WITH pools AS (SELECT *, sum(quantity) OVER (PARTITION BY n, sku)::BIGINT AS pool FROM counters),
  tiers(tier, low, high, rate) AS (VALUES (1, 0, 500, 0.09), (2, 500, 1e15::BIGINT, 0.05))
SELECT n, customer, sku, region, tier, rate, (least(pool, high) - low) * rate AS tier_amount, quantity, pool,
  ((least(pool, high) - low) * rate * quantity / pool)::DECIMAL(18, 9) AS amount
FROM pools JOIN tiers ON pool > low;
CREATE TEMP TABLE bills AS
SELECT n, customer, usage, round(
  CASE WHEN n % 20 < 4 THEN greatest(usage - 100, 0) ELSE usage END * 1.2
  * CASE WHEN n % 20 BETWEEN 4 AND 6 THEN 0.92 ELSE 1 END, 2) AS payable
FROM (SELECT n, any_value(customer) AS customer, sum(tier_amount) FILTER (region = 'eu') AS usage FROM lines GROUP BY n);
COPY lines TO 'lines.parquet';
COPY bills TO 'bills.parquet';
"""

WALLET = f"""
CREATE TABLE wallet (customer int PRIMARY KEY, balance numeric);
INSERT INTO wallet SELECT generate_series(1, {CUSTOMERS}), 0;
CREATE TABLE ledger (customer int REFERENCES wallet, id uuid, amount numeric, PRIMARY KEY (customer, id));
CREATE TABLE audit (id bigserial PRIMARY KEY, at timestamptz, detail jsonb);
"""
TOP_UP = """
BEGIN;
INSERT INTO ledger VALUES (:customer, gen_random_uuid(), 50);
UPDATE wallet SET balance = balance + 50 WHERE customer = :customer;
INSERT INTO audit (at, detail) VALUES (now(), '{"call": "top-up", "amount": 50}');
COMMIT;
"""
BALANCE = "SELECT balance FROM wallet WHERE customer = :customer;"
CONNECTIONS = 16


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process and of its children, running or ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    except OSError:
        return 0
    children = subprocess.run(["pgrep", "-P", str(pid)], check=False, capture_output=True).stdout.split()
    own = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
    return own + sum(cpu_seconds(int(child)) for child in children)


@contextmanager
def server(command: list[str], folder: str, user: str | None = None) -> Iterator[tuple[int, int]]:
    """Runs a command whose last argument is a free port, and yields its process id and that port."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
    quiet = subprocess.DEVNULL
    with subprocess.Popen([*command, str(port)], cwd=folder, user=user, stdout=quiet, stderr=quiet) as process:
        try:
            time.sleep(2)
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} ended with status {process.returncode} before it was used")
            yield process.pid, port
        finally:
            process.terminate()


def redis_command(*arguments: object) -> bytes:
    texts = [str(argument).encode() for argument in arguments]
    return b"*%d\r\n" % len(texts) + b"".join(b"$%d\r\n%s\r\n" % (len(text), text) for text in texts)


def redis_event() -> float:
    """Redis drops duplicates and adds up usage in a Lua script, and flushes its log before each reply."""
    draw = random.Random(1)
    weights = list(itertools.accumulate(1 / rank for rank in range(1, CUSTOMERS + 1)))
    customers = draw.choices(draw.sample(range(CUSTOMERS), CUSTOMERS), cum_weights=weights, k=EVENTS)
    events = [
        (f"a{customer}", draw.randrange(COUNTERS), draw.randrange(1, 100_000), f"{number:x}")
        for number, customer in enumerate(customers)
    ]
    settings = ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--auto-aof-rewrite-percentage", "0"]
    with (
        tempfile.TemporaryDirectory() as folder,
        server(["redis-server", "--bind", "127.0.0.1", *settings, "--port"], folder) as (pid, port),
        socket.create_connection(("127.0.0.1", port)) as connection,
        connection.makefile("rb") as replies,
    ):

        def call(commands: list[bytes], expected: int) -> None:
            connection.sendall(b"".join(commands))
            for _ in commands:
                if (reply := replies.readline()) != b":%d\r\n" % expected:
                    raise RuntimeError(f"Redis replied {reply!r}")

        zeros = [part for counter in range(COUNTERS) for part in (counter, 0)]
        for first in range(0, CUSTOMERS, 1_000):
            call([redis_command("HSET", f"a{number}", *zeros) for number in range(first, first + 1_000)], COUNTERS)
        before = cpu_seconds(pid)
        for first in range(0, EVENTS, BATCH):
            call([redis_command("EVAL", COUNT_ONCE, 0, *itertools.chain(*events[first : first + BATCH]))], BATCH)
        return (cpu_seconds(pid) - before) / EVENTS * 1e6


def duckdb_bill() -> float:
    """DuckDB computes the bills with exact decimals, from counters in memory to lines and bills in Parquet."""
    with tempfile.TemporaryDirectory() as folder:
        script = CLOSE.format(customers=CUSTOMERS)
        output = subprocess.check_output(["duckdb", "-bail"], input=script, cwd=folder, text=True)
    times = re.findall(r"user ([\d.]+) sys ([\d.]+)", output)
    if len(times) != 4:
        raise RuntimeError(f"DuckDB did not time four statements: {output}")
    return sum(float(user) + float(system) for user, system in times) / CUSTOMERS * 1e6


def postgres_wallet() -> tuple[float, float]:
    """PostgreSQL adds a ledger row, a balance and an audit row in a durable transaction, and reads a stored balance."""
    user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL does not run as root.
    with tempfile.TemporaryDirectory() as folder:
        if user:
            shutil.chown(folder, user)
        subprocess.check_output(["initdb", "-D", "data", "-U", "postgres", "-A", "trust"], cwd=folder, user=user)
        with server(["postgres", "-D", "data", "-k", folder, "-h", "127.0.0.1", "-p"], folder, user) as (pid, port):
            address = ["-h", "127.0.0.1", "-p", str(port), "-U", "postgres"]
            subprocess.run(["psql", *address, "-qc", WALLET], check=True)

            def cost(script: str, calls: int) -> float:
                command = ["pgbench", *address, "-n", "-M", "prepared", "-c", str(CONNECTIONS), "-t", str(calls)]
                script = f"\\set customer random(1, {CUSTOMERS})\n{script}\n"
                before = cpu_seconds(pid)
                subprocess.check_output([*command, "-f", "-", "postgres"], input=script, text=True)
                time.sleep(0.5)
                return (cpu_seconds(pid) - before) / (CONNECTIONS * calls) * 1e6

            return cost(TOP_UP, 1_500), cost(BALANCE, 6_000)
