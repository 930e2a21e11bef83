"""Connections to the cluster that the environment describes. The manifests fill it from the cluster's Secret."""

import os
import ssl

import pymysql

VARIABLES = ("DATABASE_WRITERS", "DATABASE_USER", "DATABASE_PASSWORD", "DATABASE_NAME", "DATABASE_CA")


class Cluster:
    def __init__(self) -> None:
        # Every instance of a multi-master cluster, or the cluster endpoint of a single-master cluster.
        self.writers = os.environ["DATABASE_WRITERS"].split(",")
        # The instance that each address reached most recently, for the log.
        self.instance_names = {address: address for address in self.writers}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.load_verify_locations(cadata=os.environ["DATABASE_CA"])

    def connect(self, address: str, timeout_seconds: float | None) -> pymysql.Connection:
        host, _, port = address.rpartition(":")
        connection = pymysql.connect(
            host=host,
            port=int(port),
            user=os.environ["DATABASE_USER"],
            password=os.environ["DATABASE_PASSWORD"],
            database=os.environ["DATABASE_NAME"],
            ssl=self.tls,
            # A frozen instance still accepts TCP connections, so a connect timeout alone is not enough.
            connect_timeout=timeout_seconds or 10,
            read_timeout=timeout_seconds,
            write_timeout=timeout_seconds,
        )
        with connection.cursor() as cursor:
            cursor.execute("SELECT @@aurora_server_id")
            (self.instance_names[address],) = cursor.fetchone()
        return connection
