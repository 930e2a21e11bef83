"""The sets of grants of the privilege matrix: each privilege at each level, alone and in combinations."""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

COLUMN = ["SELECT", "INSERT", "UPDATE", "REFERENCES"]
TABLE = [*COLUMN, "DELETE", "CREATE", "DROP", "INDEX", "ALTER", "CREATE VIEW", "SHOW VIEW", "TRIGGER", "GRANT OPTION"]
ROUTINE = ["EXECUTE", "ALTER ROUTINE"]
DATABASE = [*TABLE, *ROUTINE, "CREATE TEMPORARY TABLES", "LOCK TABLES", "CREATE ROUTINE", "EVENT"]
GLOBAL = [
    *DATABASE,
    *["RELOAD", "SHUTDOWN", "PROCESS", "FILE", "SHOW DATABASES", "SUPER", "REPLICATION SLAVE", "REPLICATION CLIENT"],
    *["CREATE USER", "CREATE TABLESPACE", "CREATE ROLE", "DROP ROLE", "APPLICATION_PASSWORD_ADMIN"],
    *["AUDIT_ABORT_EXEMPT", "AUDIT_ADMIN", "AUTHENTICATION_POLICY_ADMIN", "BACKUP_ADMIN", "BINLOG_ADMIN"],
    *["CLONE_ADMIN", "CONNECTION_ADMIN", "FLUSH_OPTIMIZER_COSTS", "FLUSH_STATUS", "FLUSH_TABLES"],
    *["FLUSH_USER_RESOURCES", "PERSIST_RO_VARIABLES_ADMIN", "REPLICATION_APPLIER", "REPLICATION_SLAVE_ADMIN"],
    *["ROLE_ADMIN", "SENSITIVE_VARIABLES_OBSERVER", "SERVICE_CONNECTION_ADMIN", "SESSION_VARIABLES_ADMIN"],
    *["SET_USER_ID", "SHOW_ROUTINE", "SYSTEM_USER", "SYSTEM_VARIABLES_ADMIN", "XA_RECOVER_ADMIN"],
]
GLOBAL_PAIRS = [
    "SELECT, PROCESS",
    "SELECT, EXECUTE",
    "SELECT, GRANT OPTION",
    "SELECT, BACKUP_ADMIN",
    "SELECT, LOCK TABLES, RELOAD",
    "SELECT, EXECUTE, PROCESS",
    "CREATE USER, SET_USER_ID, SYSTEM_USER",
    "CREATE USER, SYSTEM_USER",
    "CREATE USER, ROLE_ADMIN",
    "ROLE_ADMIN, SYSTEM_USER",
    "SET_USER_ID, SYSTEM_USER",
    "SYSTEM_VARIABLES_ADMIN, PERSIST_RO_VARIABLES_ADMIN",
    "FLUSH_STATUS, FLUSH_USER_RESOURCES",
]
TABLES = ["d.t", "d.p", "d.child", "d.logged", "d.spare", "d.audited", "d.copied", "d.adjusted"]
VIEWS = ["d.v", "d.iv", "d.v_iv", "d.iv_v", "d.checked", "d.joined", "d.calls", "d.listed", "d.spare_view"]
PROCEDURES = ["pr", "ipr", "commented", "nested", "dynamic", "lists", "spare", "by_tested", "calls_by_tested"]
ROUTINES = [
    *(f"PROCEDURE d.{name}" for name in [*PROCEDURES, "dynamic_by_tested"]),
    *(f"FUNCTION d.{name}" for name in ["fn", "ifn", "who", "iwho", "fn_by_tested"]),
]
WRITES = ["INSERT", "UPDATE", "DELETE"]


class Account(NamedTuple):
    name: str
    # The statements that give `tested` its privileges.
    grants: str
    # It has privileges on the whole server or on a system database.
    on_server: bool = False


def grant(privileges: str, objects: Sequence[str], to: str = "tested") -> str:
    return "; ".join(f"GRANT {privileges} ON {name} TO {to}" for name in objects)


def account(name: str, *grants: str, on_server: bool = False) -> Account:
    """Each also has a database of its own, as the source or target of statements that name two tables."""
    return Account(name, "; ".join([grant("ALL", ["own.*"]), *grants]), on_server)


def alone_and_with_select(privileges: Sequence[str]) -> list[str]:
    return [*privileges, *(f"SELECT, {other}" for other in privileges if other != "SELECT")]


def on_server() -> Iterator[Account]:
    yield Account("nothing", grant("USAGE", ["*.*"]), on_server=True)
    for privileges in [*GLOBAL, *GLOBAL_PAIRS]:
        yield account(f"{privileges} on *.*", grant(privileges, ["*.*"]), on_server=True)
    for database, each in [
        ("mysql", ["SELECT", *WRITES, "DROP"]),
        ("performance_schema", ["SELECT", "UPDATE", "SELECT, UPDATE", "DROP"]),
        ("sys", ["SELECT", "SELECT, EXECUTE"]),
    ]:
        for privileges in each:
            yield account(f"{privileges} on {database}.*", grant(privileges, [f"{database}.*"]), on_server=True)
    for table in ["mysql.user", "performance_schema.threads"]:
        yield account(f"SELECT on {table}", grant("SELECT", [table]), on_server=True)


def on_database() -> Iterator[Account]:
    for privileges in [*alone_and_with_select(DATABASE), "ALL"]:
        yield account(f"{privileges} on d.*", grant(privileges, ["d.*"]))
    for missing in DATABASE:
        rest = ", ".join(other for other in DATABASE if other != missing)
        yield account(f"all but {missing} on d.*", grant(rest, ["d.*"]))
    yield account("SELECT, GRANT OPTION on d%.*", grant("SELECT, GRANT OPTION", ["`d%`.*"]))
    yield account("SELECT, GRANT OPTION on d_.*", grant("SELECT, GRANT OPTION", ["`d_`.*"]))
    role = grant("SELECT, UPDATE", ["d.*"], "carrier")
    yield account("an inactive role", role, "GRANT carrier TO tested")
    yield account("a default role", role, "GRANT carrier TO tested WITH ADMIN OPTION; SET DEFAULT ROLE ALL TO tested")


def on_objects() -> Iterator[Account]:
    for privileges in [*alone_and_with_select(TABLE), "SELECT, INSERT, UPDATE", "INSERT, UPDATE", "INSERT, DELETE"]:
        yield account(f"{privileges} on tables", grant(privileges, TABLES))
    for privileges in [*alone_and_with_select(["SELECT", *WRITES, "SHOW VIEW"]), "SHOW VIEW, INSERT", "ALL"]:
        yield account(f"{privileges} on views", grant(privileges, VIEWS))
    columns = [f"{privilege} (a)" for privilege in COLUMN]
    columns += [f"SELECT (id, a), {other}" for other in ["INSERT (a)", "UPDATE (a)", "DELETE", "TRIGGER", "SHOW VIEW"]]
    columns += ["SELECT (id, a, b)", "SELECT, UPDATE (a)", "SELECT, INSERT (a)", "INSERT (a), UPDATE (a)"]
    columns += ["SELECT (a), GRANT OPTION", "UPDATE (a), TRIGGER"]
    for privileges in columns:
        yield account(f"{privileges} on tables", grant(privileges, TABLES))
        yield account(f"{privileges} on views", grant(privileges, VIEWS[:6]))
    for privileges in [*alone_and_with_select(["SELECT", *WRITES]), "SELECT (a), UPDATE (a)", "SELECT, UPDATE (a)"]:
        yield account(f"ALL on views, {privileges} on tables", grant("ALL", VIEWS), grant(privileges, TABLES))
    for privileges in [*ROUTINE, "GRANT OPTION", "EXECUTE, GRANT OPTION"]:
        yield account(f"{privileges} on routines", grant(privileges, ROUTINES))
    yield account("EXECUTE on routines, SELECT on tables", grant("EXECUTE", ROUTINES), grant("SELECT", TABLES))
    for objects, name in [(TABLES, "tables"), (VIEWS, "views")]:
        yield account(f"LOCK TABLES, SELECT on {name}", grant("LOCK TABLES", ["d.*"]), grant("SELECT", objects))


ACCOUNTS = [*on_server(), *on_database(), *on_objects()]
