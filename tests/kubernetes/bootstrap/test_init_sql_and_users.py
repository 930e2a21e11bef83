"""Interrupts init SQL and changes users, in both modes and with TLS required."""

import secrets
from contextlib import suppress
from dataclasses import dataclass

import pytest

from fixtures.commands import CommandError, fails_with
from fixtures.kubernetes.cluster import Cluster
from fixtures.kubernetes.kubectl import aurora, kubectl
from fixtures.kubernetes.operator_release import OPERATOR_LABEL, operator_kubectl, operator_log
from fixtures.waiting import eventually, wait_for_value, wait_until

STEPS = range(1, 151)
# No statement of this script can run twice unnoticed.
LONG_SCRIPT = """CREATE DATABASE work; USE work; SET @factor = 2;
CREATE TABLE total (id INT PRIMARY KEY, n INT); INSERT INTO total VALUES (1, 0);
""" + "".join(
    f"""CREATE TABLE t{step} (id INT AUTO_INCREMENT PRIMARY KEY, n INT); ALTER TABLE t{step} ADD INDEX (n);
LOCK TABLES t{step} WRITE; INSERT INTO t{step} (n) VALUES (1); UNLOCK TABLES;
BEGIN; UPDATE total SET n = n + @factor; DO SLEEP(0.1); UPDATE total SET n = n - 1; COMMIT;
SET autocommit = 0; UPDATE total SET n = -1; ROLLBACK; UPDATE total SET n = n + 1; SET autocommit = 1;
"""
    for step in STEPS
)
PRIVATE_SCRIPT = """CREATE TABLE notes (n INT);
INSERT INTO notes VALUES (1);
INSERT INTO hidden_name VALUES (2);
DELIMITER //
CREATE PROCEDURE half() BEGIN INSERT INTO notes VALUES (3); SELECT 1; DELETE FROM missing; END//
DELIMITER ;
CALL half();
INSERT INTO notes VALUES (4);
"""
SCRIPTS = [
    {"name": "long", "configMapKeyRef": {"name": "long", "key": "sql"}},
    {"name": "private", "secretKeyRef": {"name": "private", "key": "sql"}},
]
SCRIPT_SESSION = "IS_USED_LOCK('borealis_operator.init_sql')"
PASSWORD = f"p{secrets.token_hex(6)}-secret-'\"\\; --"
USER = {"name": "app", "passwordSecretKeyRef": {"name": "app-password", "key": "password"}}
NO_PRIVILEGES = "GRANT USAGE ON *.* TO `app`@`%`"

cluster = Cluster("init")


@dataclass
class Setup:
    mode: str
    service: str

    def apply(self, *users):
        cluster.apply(
            mode=self.mode,
            instances=2,
            parameters={"require_secure_transport": "ON"},
            databases=[{"name": "my_db", "characterSet": "latin1"}],
            users=users,
            bootstrap={"initSQL": SCRIPTS},
        )

    def sql(self, statements, login=None):
        return cluster.sql(statements, self.service, login)

    def progress(self):
        done = self.sql("SELECT statements_done FROM borealis_operator.init_sql WHERE name = 'long'")
        assert done, "the script has not started"
        return int(done)

    def wait_for_progress(self):
        """Returns once the long script has advanced, and before it has ended."""
        before = eventually(120, self.progress)
        wait_until(90, "the script advances", lambda: self.progress() > before)
        assert not cluster.is_ready()

    def assert_long_script_ran_once(self):
        assert self.sql("SELECT n FROM work.total WHERE id = 1") == str(2 * len(STEPS))
        assert self.sql("SELECT " + " + ".join(f"(SELECT COUNT(*) FROM work.t{step})" for step in STEPS)) == str(
            len(STEPS)
        )
        indexes = "SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = 'work' AND column_name = 'n'"
        assert self.sql(indexes) == str(len(STEPS))


def create_services():
    """The cluster's own endpoints are closed during its first setup."""
    for name, selector in {
        "init-writer": {"borealis.dev/role": "writer"},
        "init-pod0": {"statefulset.kubernetes.io/pod-name": "init-0"},
        "init-pod1": {"statefulset.kubernetes.io/pod-name": "init-1"},
    }.items():
        spec = {"type": "NodePort", "selector": selector, "ports": [{"port": 3306}]}
        kubectl.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})


def find_instance_with_the_script():
    query = f"SELECT COUNT(*) FROM information_schema.processlist WHERE id = {SCRIPT_SESSION}"
    for number in (0, 1):
        # The other instance may not accept connections.
        with suppress(CommandError):
            if cluster.sql(query, f"init-pod{number}") == "1":
                return number
    raise AssertionError("no instance runs the script")


def check_interrupted_scripts(setup):
    for _ in range(3):
        setup.wait_for_progress()
        setup.sql(f"SET @id = {SCRIPT_SESSION}; KILL @id")
    setup.wait_for_progress()
    operator_kubectl("delete", "pods", "-l", OPERATOR_LABEL, "--wait=false")
    setup.wait_for_progress()
    instance = find_instance_with_the_script()
    aurora("break", "kill", "init", f"init-{instance}")

    failure = r"^script private \(Secret private, key sql\): line 3: error 1146"
    cluster.wait_for_condition("InitSQLApplied", reason="SetupFailed", message=failure)
    cluster.wait_for_condition("Ready", reason="SetupFailed")
    setup.assert_long_script_ran_once()

    # The procedure fails after a commit, so the operator cannot repeat it.
    kubectl.put_secret("private", {"sql": PRIVATE_SCRIPT.replace("hidden_name", "notes")})
    cluster.wait_for_condition("InitSQLApplied", reason="OutcomeUnknown", message="line 7: ")
    setup.sql("UPDATE borealis_operator.init_sql SET resolution = 'skip' WHERE name = 'private'")
    cluster.wait_until_ready()
    assert setup.sql("SELECT n FROM app.notes ORDER BY n").split() == ["1", "2", "3", "4"]


def check_user_changes(setup):
    setup.sql("CREATE TABLE my_db.t (a INT PRIMARY KEY)", login=("app", PASSWORD))
    setup.sql("GRANT PROCESS ON *.* TO app; GRANT SELECT (n) ON app.notes TO app")
    new_login = ("app", f"new-{PASSWORD}")
    kubectl.put_secret("app-password", {"password": new_login[1] + "\n"})
    eventually(60, lambda: setup.sql("DO 0", login=new_login))

    setup.apply({**USER, "grants": [{"database": "app", "privileges": ["SELECT"]}]})
    cluster.wait_until_ready()
    assert setup.sql("SHOW GRANTS FOR app").splitlines() == [NO_PRIVILEGES, "GRANT SELECT ON `app`.* TO `app`@`%`"]

    # Without the field `grants`, even the privileges on a dropped table are revoked.
    setup.sql("CREATE TABLE app.gone (a INT); GRANT SELECT, UPDATE (a) ON app.gone TO app; DROP TABLE app.gone")
    setup.apply(USER)
    wait_for_value(60, lambda: setup.sql("SHOW GRANTS FOR app"), NO_PRIVILEGES)

    setup.apply()
    cluster.wait_until_ready()
    with fails_with("ERROR 3118"):
        setup.sql("DO 0", login=new_login)


@pytest.mark.usefixtures("namespace")
@pytest.mark.parametrize(("mode", "service"), [("SingleMaster", "init-writer"), ("MultiMaster", "init-pod1")])
def test_scripts_run_once_and_users_follow_the_manifest(mode, service):
    setup = Setup(mode, service)
    create_services()
    kubectl.put_config_map("long", {"sql": LONG_SCRIPT})
    kubectl.put_secret("private", {"sql": PRIVATE_SCRIPT})
    # A Secret that was made from a file ends with a line break, which the password does not have.
    kubectl.put_secret("app-password", {"password": PASSWORD + "\n"})
    setup.apply({**USER, "requireTLS": True, "grants": [{"database": "my_db", "privileges": ["ALL"]}]})
    check_interrupted_scripts(setup)
    check_user_changes(setup)

    published = "\n".join([kubectl("get", cluster.resource, "-o", "yaml"), *kubectl.events(), operator_log()])
    for secret in ("hidden_name", PASSWORD[:12]):
        assert secret not in published, "the status, an Event or the log quotes a Secret"

    # The same resource on the same volumes does not run the scripts again.
    kubectl.delete(cluster.resource)
    setup.apply()
    cluster.wait_until_ready()
    eventually(20, setup.assert_long_script_ran_once)
    cluster.delete()
