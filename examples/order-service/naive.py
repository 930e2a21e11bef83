"""A client that would be good enough for one MySQL server. Do not copy it.

It reconnects after an error, but it knows only one writer, has no read timeout and never retries a transaction.
"""

from typing import TYPE_CHECKING

import pymysql

if TYPE_CHECKING:
    from collections.abc import Callable

    from connections import Cluster
    from pymysql.cursors import Cursor


class NaiveClient:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.address = cluster, cluster.writers[0]
        self.connection: pymysql.Connection | None = None

    def run(self, transaction: Callable[[Cursor], None]) -> None:
        try:
            self.connection = self.connection or self.cluster.connect(self.address, timeout_seconds=None)
            transaction(self.connection.cursor())
            self.connection.commit()
        except pymysql.Error:
            if self.connection:
                self.connection.close()
            self.connection = None
            raise
