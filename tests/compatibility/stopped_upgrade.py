"""Upgrades three real nodes of any release while all of them are stopped.

    python3 tests/compatibility/stopped_upgrade.py --old RELEASED_BINARY --new target/release/reckoner

A node must bring data from before release 0.3.0 forward before it serves. This is not part of CI, which has no released
binary.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from harness import Installation, expect, wait_until
from rolling_upgrade import OLDEST_ROLLING_VERSION, Cluster, old_cluster, versions


def first_answer(cluster: Cluster, at: int) -> tuple[int, bool]:
    """Sends a sign-up that needs machine version 3 until the node serves it.

    Returns the status, and whether the node had begun its upgrade by then. Each shard waits for its own.
    """
    caller = Installation(cluster.new.binary, cluster.new.folder)
    caller.address = cluster.addresses[at]
    sign_up = {"customer": f"first-{at}", "catalogue": "shop", "zone": "Asia/Tokyo", "country": "JP", "city": "Tokyo"}
    status = 503

    def is_answered() -> bool:
        nonlocal status
        with suppress(ConnectionError):
            status, _ = caller.call("POST /v1/customers", cluster.token, sign_up)
        return status not in (503, 504)

    wait_until(f"node {at + 1} answers", is_answered)
    return status, max(versions(caller)) >= OLDEST_ROLLING_VERSION


def main() -> None:
    with old_cluster(__doc__) as cluster, ThreadPoolExecutor() as pool:
        for cycle in ["2025-01", "2025-02"]:
            cluster.bill(cycle)
        while cluster.nodes:
            cluster.old.stop(cluster.nodes.popitem()[1])

        answers = [pool.submit(first_answer, cluster, at) for at in range(3)]
        for at in range(3):
            cluster.start(at, cluster.new.binary)
        expect("the first answers", [answer.result() for answer in answers], [(201, True)] * 3)
        cluster.await_switch()

        # Only the command line of release 0.3.0 or later has to work with the upgraded nodes.
        cluster.old.binary = cluster.new.binary
        cluster.bill("2025-03")
        for customer in ["plain-1", "included", "hooli"]:
            cluster.verify_bills(customer)
        cluster.new.run("cluster shards check --watch")
    print("The upgrade with all nodes stopped passed.")


if __name__ == "__main__":
    main()
