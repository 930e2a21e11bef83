"""The addresses of a database, and the plugin's own connections to it.

pytest loads this package in every suite of the environment, so the driver is imported only when it is needed.
"""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote, unquote, urlsplit

if TYPE_CHECKING:
    from collections.abc import Mapping

    import pymysql

SECURE_TRANSPORT_REQUIRED = 3159
READER_PORT_VARIABLE = "BOREALIS_READER_PORT"


class BorealisError(Exception):
    """The plugin could not prepare the database or inject a fault. `code` is MySQL's error code, if there is one."""

    def __init__(self, message: str, code: int | None = None) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True)
class Endpoint:
    host: str
    port: int
    user: str
    password: str = field(repr=False)
    database: str

    @classmethod
    def from_url(cls, url: str) -> Self:
        parts = urlsplit(url)
        user, password = unquote(parts.username or ""), unquote(parts.password or "")
        return cls(parts.hostname or "", parts.port or 3306, user, password, unquote(parts.path.removeprefix("/")))

    def url(self, scheme: str = "mysql") -> str:
        """For SQLAlchemy, pass a scheme such as `mysql+pymysql`."""
        login = f"{quote(self.user, safe='')}:{quote(self.password, safe='')}"
        return f"{scheme}://{login}@{self.host}:{self.port}/{self.database}"

    def connect(self, **options: Any) -> pymysql.Connection:
        """Opens a PyMySQL connection, which the caller closes."""
        import ssl

        import pymysql

        options = vars(self) | options
        if any(name.startswith("ssl") for name in options):
            return pymysql.connect(**options)
        try:
            # Preparing TLS would take most of the time of a connection.
            return pymysql.connect(**options, ssl_disabled=True)
        except pymysql.OperationalError as error:
            if error.args[0] != SECURE_TRANSPORT_REQUIRED:
                raise
        # Version 8.4 requires TLS. The cluster is on loopback, with a certificate of its own.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return pymysql.connect(**options, ssl=context)


@dataclass(frozen=True)
class Endpoints:
    """In multi-master mode, `writers` has every instance, and `writer` and `reader` are the first one."""

    writer: Endpoint
    reader: Endpoint
    writers: tuple[Endpoint, ...]

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Self:
        # The project's own variables may replace DATABASE_URL and DATABASE_READER_URL.
        writers = tuple(map(Endpoint.from_url, environment["DATABASE_WRITER_URLS"].split(",")))
        return cls(writers[0], replace(writers[0], port=int(environment[READER_PORT_VARIABLE])), writers)


class Session:
    """A connection in autocommit mode that returns values as text or bytes. It reopens after it has been lost."""

    def __init__(self, endpoint: Endpoint, settings: str = "autocommit = 1") -> None:
        self._endpoint, self._settings = endpoint, settings
        self._connection: pymysql.Connection | None = None

    def query(self, statement: str) -> list[tuple[Any, ...]]:
        import pymysql

        try:
            if not (self._connection and self._connection.open):
                self._connection = self._endpoint.connect(
                    database=None, autocommit=True, conv={}, init_command=f"SET {self._settings}"
                )
            with self._connection.cursor() as cursor:
                cursor.execute(statement)
                return list(cursor.fetchall())
        except pymysql.MySQLError as error:
            raise BorealisError(f"{statement[:200]} failed: {error}", error.args[0]) from None

    def column(self, statement: str) -> list[Any]:
        return [row[0] for row in self.query(statement)]

    def close(self) -> None:
        if self._connection and self._connection.open:
            self._connection.close()


def quote_name(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"
