"""The log of the service."""

import sys
import threading
import time
from collections import Counter


def log(message: str) -> None:
    # Unlike print(), a single write cannot be interleaved with another thread's line.
    sys.stdout.write(f"{time.strftime('%H:%M:%S')} {message}\n")


class Progress:
    """Counts what has happened since the previous line. A pause is the time between two orders of one thread."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.orders: Counter[str] = Counter()
        self.errors: Counter[int] = Counter()
        self.conflicts = 0
        self.last_order_times: dict[int, float] = {}
        self.longest_pause = 0.0

    def record_start(self, worker: int) -> None:
        with self.lock:
            self.last_order_times[worker] = time.monotonic()

    def record_order(self, worker: int, instance: str) -> None:
        with self.lock:
            now = time.monotonic()
            self.orders[instance] += 1
            self.longest_pause = max(self.longest_pause, now - self.last_order_times[worker])
            self.last_order_times[worker] = now

    def record_conflict(self) -> None:
        with self.lock:
            self.conflicts += 1

    def record_failure(self, code: int) -> None:
        with self.lock:
            self.errors[code] += 1

    def report(self) -> None:
        with self.lock:
            # A pause that has not ended counts too, or a thread that hangs would look healthy.
            now = time.monotonic()
            self.longest_pause = max(self.longest_pause, now - min(self.last_order_times.values(), default=now))
            parts = [f"{self.orders.total()} orders on {' '.join(sorted(self.orders))}" if self.orders else "NO ORDERS"]
            if self.conflicts:
                parts.append(f"{self.conflicts} retried")
            if self.errors:
                parts.append(f"{self.errors.total()} FAILED (error {' '.join(map(str, sorted(self.errors)))})")
            log(f"{', '.join(parts)}, longest pause {self.longest_pause:.1f} s")
            self.orders, self.errors, self.conflicts = Counter(), Counter(), 0
