"""An order service that generates its own orders. See docs/tutorials/application.md.

correct  Place orders on all writers, and continue through failures.
naive    Place orders on the first writer only.
verify   Compare the orders that this pod has acknowledged with the database.
"""

import argparse
import os
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from pathlib import Path

import pymysql
from api import serve_api
from connections import VARIABLES, Cluster
from correct import CorrectClient, WriterHealth
from naive import NaiveClient
from orders import INITIAL_STOCK, PRODUCTS, Order, create_tables, read_orders_and_stock
from progress import Progress, log

MIN_WORKERS = 3
ORDER_INTERVAL_SECONDS = 0.1
REPORT_INTERVAL_SECONDS = 2
# Creating the tables and reading all orders take longer than placing an order.
MAINTENANCE_TIMEOUT_SECONDS = 15
# The ID of each acknowledged order. The file stands for the customers' receipts, so it is outside the database.
RECEIPTS = Path(tempfile.gettempdir(), "order-receipts")


def place_orders(worker: int, client: CorrectClient | NaiveClient, cluster: Cluster, progress: Progress) -> None:
    progress.record_start(worker)
    with RECEIPTS.open("a", buffering=1) as receipts:
        while True:
            order = Order()
            try:
                client.run(order.place)
            except pymysql.Error as error:
                progress.record_failure(error.args[0])
            else:
                receipts.write(f"{order.id}\n")
                progress.record_order(worker, cluster.instance_names[client.address])
            time.sleep(ORDER_INTERVAL_SECONDS)


def maintenance_client(cluster: Cluster) -> CorrectClient:
    return CorrectClient(WriterHealth(cluster), cluster.writers[0], Progress(), MAINTENANCE_TIMEOUT_SECONDS)


def serve(cluster: Cluster, variant: str) -> str:
    setup = maintenance_client(cluster)
    setup.run(create_tables)
    setup.disconnect()
    health, progress, threads = WriterHealth(cluster), Progress(), []
    clients: list[CorrectClient | NaiveClient] = []
    for worker in range(max(MIN_WORKERS, len(cluster.writers))):
        preferred = cluster.writers[worker % len(cluster.writers)]
        clients.append(CorrectClient(health, preferred, progress) if variant == "correct" else NaiveClient(cluster))
    if os.environ.get("ORDERS_FROM") == "http":
        log(f"the {variant} variant serves HTTP")
        serve_api(clients)
    for worker, client in enumerate(clients):
        threads.append(threading.Thread(target=place_orders, args=(worker, client, cluster, progress), daemon=True))
        threads[-1].start()
    log(f"started the {variant} variant")
    while all(thread.is_alive() for thread in threads):
        time.sleep(REPORT_INTERVAL_SECONDS)
        progress.report()
    return "a worker thread has crashed"


def verify(cluster: Cluster) -> str | None:
    # Read the receipts first, so that the snapshot must contain all of them. The last line may be incomplete.
    acknowledged = RECEIPTS.read_text().split("\n")[:-1] if RECEIPTS.exists() else []
    if not acknowledged:
        return f"there is nothing to verify, because {RECEIPTS} lists no order"
    orders, stock = maintenance_client(cluster).run(read_orders_and_stock)
    lost = set(acknowledged) - {order.id for order in orders}
    # The primary key rules out a second row for an order, so an order that was applied twice shows in the stock.
    sold: Counter[int] = Counter()
    for order in orders:
        sold[order.product] += order.quantity
    wrong = [product for product in PRODUCTS if stock.get(product) != INITIAL_STOCK - sold[product]]
    print(f"Acknowledged orders: {len(acknowledged)}")
    print(f"Lost orders: {len(lost)}")
    print(f"Products whose stock does not match their orders: {len(wrong)}")
    return "the database does not match the acknowledged orders" if lost or wrong else None


def main() -> str | None:
    """Return an error message, or None after success."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["correct", "naive", "verify"])
    command = parser.parse_args().command
    if missing := [name for name in VARIABLES if not os.environ.get(name)]:
        parser.error(f"set {', '.join(missing)}; correct.yaml shows their values")
    # The first process of a container ignores SIGTERM unless it has a handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    return verify(Cluster()) if command == "verify" else serve(Cluster(), command)


if __name__ == "__main__":
    sys.exit(main())
