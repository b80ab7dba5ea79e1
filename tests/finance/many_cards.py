"""Charges many cards through the fake of Stripe on three nodes, kills a leader on the way, and counts the charges.

PYTHONPATH=tests/compatibility python3 tests/finance/many_cards.py target/release/reckoner --cards 10000 --rate 25
"""

import argparse
import signal
import tempfile
import time
from collections import Counter
from decimal import Decimal
from pathlib import Path

from fake_stripe import FakeStripe
from harness import Failure, free_address, wait_until
from shop import CATALOGUE, Shop

STALL_SECONDS = 180


def await_charges(stripe: FakeStripe, count: int) -> None:
    charged, since = 0, time.monotonic()
    while charged < count:
        time.sleep(0.1 if count < 1000 else 1)
        if (now := len(stripe.charges())) > charged:
            charged, since = now, time.monotonic()
        elif time.monotonic() - since > STALL_SECONDS:
            raise Failure(f"charging has stopped after {charged} of {count} cards")


def charge_all(shop: Shop, stripe: FakeStripe, cards: int) -> float:
    """Returns the seconds from the first card to the last charge. Fails unless each bill is charged exactly once."""
    shop.configure(stripe_key_file=shop.write("key", stripe.key), stripe_url=stripe.url)
    addresses = [free_address() for _ in range(3)]
    shop.environment["RECKONER_ENDPOINT"] = members = ",".join(addresses)
    lines = [f"serve --data-dir data-{at} --listen {addresses[at]} --join {members}" for at in range(3)]
    nodes = [shop.spawn(line, f"node-{at}.log") for at, line in enumerate(lines)]
    init = f"cluster init --shards 6 --endpoint {addresses[0]}"
    wait_until("the cluster is formed", lambda: shop.attempt(init).returncode == 0)
    wait_until("the cluster is healthy", lambda: shop.attempt("cluster status --wait 3").returncode == 0)

    calls = {f"c{number}": 100 + number % 900 for number in range(cards)}
    shop.run(f"apply -f {shop.write('shop.yaml', CATALOGUE)}")
    shop.sign_up(*calls)
    shop.bill("2026-09", calls)
    rows = "".join(f"{name},visa,card,{'/'.join(stripe.card())}\n" for name in calls)
    table, begun = shop.write("cards.csv", "customer,name,kind,token\n" + rows), time.monotonic()
    importing = shop.spawn(f"payers import -f {table}", "import.log")
    await_charges(stripe, cards // 3)
    importing.wait()

    def leaderships(at: int) -> float:
        shop.address = addresses[at]
        return sum(shop.metric("reckoner_group_leads"))

    busiest = max(range(3), key=leaderships)
    if not leaderships(busiest) or len(stripe.charges()) == cards:
        raise Failure("there is no leader with work left to kill")
    shop.stop(nodes[busiest], signal.SIGKILL)
    await_charges(stripe, cards)
    seconds = time.monotonic() - begun

    shop.address = addresses[busiest - 1]
    wait_until("no bill is open", lambda: not shop.request("GET /v1/receivables/invoices")["invoices"])
    charges = stripe.charges()
    charged = Counter((own["metadata"]["reckoner_customer"], own["amount"]) for own in charges)
    if charged != Counter((name, 10 * count) for name, count in calls.items()):
        raise Failure(f"the charges are not the bills; the most frequent are {charged.most_common(3)}")
    fees, revenue = Decimal(sum(own["fee"] for own in charges)) / 100, Decimal(sum(calls.values())) / 10
    if (found := shop.accounts()["Assets:Clearing:Provider"]) != revenue - fees or shop.tasks():
        raise Failure(f"the journal has {found} at Stripe instead of {revenue - fees}; exceptions: {shop.tasks()[:3]}")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--cards", type=int, default=10_000)
    parser.add_argument("--rate", type=float, default=25, help="requests per second for each endpoint")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, FakeStripe() as stripe:
        shop, stripe.faults.rate = Shop(options.binary, Path(folder)), options.rate
        with shop:
            seconds = charge_all(shop, stripe, options.cards)
        print(f"{options.cards} cards charged once each in {seconds:.0f} s")
        for (endpoint, status), count in sorted(stripe.requests.items()):
            print(f"{count:8} {status} {endpoint}")


if __name__ == "__main__":
    main()
