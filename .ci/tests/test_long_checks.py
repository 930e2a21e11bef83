"""Tests of long_checks.py and seeds.py, in a small repository whose checks are make targets."""

import os
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[1]
DEFINITIONS = """
ci_minutes = 25
overdue_commits = 100
required_paths = ["src"]
unit_tests = ["src/*_tests"]
[checks.sql]
make = "sql"
minutes = 10
owns = ["src/s*"]
[checks.storage]
make = "storage"
minutes = 10
owns = ["src/storage"]
[checks.chart]
make = "chart"
minutes = 10
owns = ["chart"]
[checks.long]
make = "long"
minutes = 30
owns = []
"""
CHECKS = ["sql", "storage", "chart", "long"]
# A check runs the file that it owns.
MAKEFILE = """
ONLY ?=
.PHONY: chart
##@ Checks
sql storage:
\t@echo $@$(ONLY) >>target/ran; sh src/$@
chart:
\t@echo $@ >>target/ran; sh chart
long:
\t@echo $@ >>target/ran
sim:
\t@if [ -n "$(FIRST_SEED)" ]; then echo "seed 7 failed"; false; else [ $(SEED) != 7 ]; fi
"""


class RepositoryTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}
        self.environment["XDG_STATE_HOME"] = str(self.root / "target/state")
        self.state = self.root / "target/state/borealis/checks"
        self.git("init")
        (self.root / "target").mkdir()
        sources = dict.fromkeys(["src/sql", "src/sql_tests", "src/storage", "chart", "Cargo.lock"], "true")
        self.commit(
            sources
            | {".ci/long_checks.toml": DEFINITIONS, ".ci/results.txt": "", "Makefile": MAKEFILE, ".gitignore": "target"}
        )

    def git(self, *arguments):
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        command = ["git", *settings, *arguments]
        return subprocess.run(command, cwd=self.root, check=True, capture_output=True, text=True).stdout.strip()

    def write(self, files):
        for name, text in files.items():
            (self.root / name).parent.mkdir(exist_ok=True)
            (self.root / name).write_text(text)

    def commit(self, files):
        self.write(files)
        self.git("add", "--all")
        self.git("commit", "--message", "change")

    def call(self, tool, *arguments):
        """Returns the exit code, the checks that ran, and the output."""
        ran = self.root / "target/ran"
        ran.write_text("")
        result = subprocess.run(
            [TOOLS / tool, *arguments], cwd=self.root, env=self.environment, capture_output=True, text=True, check=False
        )
        return result.returncode, ran.read_text().split(), result.stdout + result.stderr

    def checks(self, *arguments):
        return self.call("long_checks.py", *arguments)

    def record(self):
        return (self.root / ".ci/results.txt").read_text()

    def saved(self, check):
        return (self.state / f"{check}.txt").read_text().split()

    def test_ci_saves_results_outside_the_checkout(self):
        self.commit({"src/storage": "false"})
        assert self.checks("ci")[:2] == (1, ["storage", "sql", "chart"])
        assert self.git("status", "--porcelain") == ""
        assert self.saved("storage")[:2] == ["failed", self.git("rev-parse", "HEAD")[:8]]
        assert self.checks("record")[0] == 0
        rows = [line.split()[:2] for line in self.record().splitlines() if line[0] != "#"]
        assert rows == [["sql", "passed"], ["storage", "failed"], ["chart", "passed"]]

    def test_only_the_command_and_the_owned_files_make_a_check_due(self):
        assert self.checks("release")[:2] == (0, CHECKS)
        self.commit({"src/sql_tests": "changed", "Cargo.lock": "changed", "Makefile": "\nSEED ?=" + MAKEFILE})
        assert self.checks("release")[:2] == (0, [])
        self.commit({"src/storage": "true # changed", "Makefile": MAKEFILE.replace("sh chart", "sh -e chart")})
        self.commit({".ci/long_checks.toml": DEFINITIONS.replace('make = "long"', 'make = "long N=2"')})
        code, ran, _ = self.checks("release")
        assert (code, sorted(ran)) == (0, ["chart", "long", "storage"])

    def test_failure_on_other_code_stays_until_the_check_runs_again(self):
        self.write({"chart": "false"})
        assert self.checks("ci", "--only", "chart")[0] == 1
        self.commit({"chart": "true", "src/sql": "true # changed"})
        lines = self.checks("plan")[2].splitlines()
        assert lines[1].split()[:4] == ["chart", "10.0", "min", "FAILED"]
        assert self.checks("release")[:2] == (0, ["sql", "storage", "long", "chart"])
        assert "failed" not in self.record()

    def test_new_result_replaces_one_from_a_clock_that_was_ahead(self):
        self.commit({".ci/results.txt": "sql failed 12345678 2999-01-01T00:00:00Z 1 0\n"})
        assert self.checks("ci", "--only", "sql")[0] == 0
        assert "passed at" in self.checks("status", "--only", "sql")[2]

    def test_later_result_wins(self):
        self.state.mkdir(parents=True)
        for check in ("sql", "chart"):
            (self.state / f"{check}.txt").write_text("failed 22222222+ 2020-01-02T08:00:00Z 5 0\n")
        self.commit({".ci/results.txt": "sql passed 11111111 2020-01-02 60 0\nchart passed 33333333 2020-01-03 90 0\n"})
        assert self.checks("record")[0] == 0
        assert [line.split()[:5] for line in self.record().splitlines() if line[0] != "#"] == [
            ["sql", "failed", "22222222+", "2020-01-02T08:00:00Z", "5"],
            ["chart", "passed", "33333333", "2020-01-03T00:00:00Z", "90"],
        ]

    def test_damaged_and_unknown_results_are_ignored(self):
        self.state.mkdir(parents=True)
        (self.state / "sql.txt").write_bytes(b"passed \xff")
        (self.state / "gone.txt").write_text("failed 22222222 2020-01-02T08:00:00Z 5 0\n")
        code, _, output = self.checks("ci", "--only", "sql")
        assert code == 0
        assert "sql.txt is ignored" in output
        assert "gone.txt is ignored" in output
        assert self.saved("sql")[0] == "passed"

    def test_unwritable_state_directory_fails_no_run(self):
        self.write({"target/state": "a file"})
        code, _, output = self.checks("release")
        assert code == 0
        assert "is not saved" in output
        assert self.record().count("passed") == len(CHECKS)

    def test_concurrent_runs_keep_each_others_results(self):
        self.commit({"chart": f"{TOOLS / 'long_checks.py'} ci --only sql"})
        self.checks("release", "--only", "chart")
        assert self.record().count("passed") == 2

    def test_pass_on_uncommitted_files_counts_once_they_are_committed(self):
        self.write({"src/sql": "true # changed"})
        code, ran, output = self.checks("release")
        assert (code, ran) == (1, CHECKS)
        assert "A release needs a commit" in output
        assert self.saved("sql")[1] == self.git("rev-parse", "HEAD")[:8] + "+"
        self.commit({})
        assert self.checks("release")[:2] == (0, [])
        # The uncommitted changes may have been others than those of the commit.
        code, ran, _ = self.checks("release", "--since", "HEAD~")
        assert (code, sorted(ran)) == (0, sorted(CHECKS))

    def test_no_result_is_saved_if_the_files_change_during_the_run(self):
        self.commit({"src/sql": "echo true >src/sql_new; echo : >chart"})
        assert self.checks("ci", "--only", "sql,chart")[:2] == (0, ["sql", "chart"])
        assert [path.name for path in self.state.iterdir()] == ["chart.txt"]
        assert "due" not in self.checks("status", "--only", "chart")[2]

    def test_release_check_can_demand_passes_after_a_commit(self):
        assert self.checks("release")[0] == 0
        self.commit({"README.md": "a feature"})
        feature = self.git("rev-parse", "HEAD")
        assert self.checks("release", "--since", feature, "--only", "sql")[:2] == (1, ["sql"])
        self.commit({"README.md": "a fix"})
        code, ran, _ = self.checks("release", "--since", feature)
        assert (code, sorted(ran)) == (0, ["chart", "long", "storage"])
        assert self.checks("release", "--since", "nowhere")[:2] == (2, [])

    def test_interrupted_release_check_keeps_finished_checks(self):
        self.commit({"src/storage": "echo started >target/pipe; sleep 600"})
        os.mkfifo(self.root / "target/pipe")
        with subprocess.Popen(
            [TOOLS / "long_checks.py", "release"],
            cwd=self.root,
            env=self.environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as process:
            (self.root / "target/pipe").read_text()
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 1
        assert [line.split()[:2] for line in self.record().splitlines() if line[0] != "#"] == [["sql", "passed"]]

    def test_check_that_reaches_the_time_limit_stays_due(self):
        self.commit({"chart": "sleep 600", ".ci/results.txt": "chart passed 12345678 2020-01-01 0 0\n"})
        code, ran, output = self.checks("ci", "--seconds", "33")
        assert (code, ran) == (0, ["chart"])
        assert "\nchart " in output.partition("still due")[2].partition("not finished")[0]
        assert "\nchart " in output.partition("not finished")[2]
        assert self.checks("ci", "--only", "sql", "--seconds", "1")[:2] == (1, [])
        assert self.checks("release", "--seconds", "1")[:2] == (1, [])

    def test_most_specific_pattern_owns_a_file(self):
        assert self.checks("owners")[2].splitlines() == ["chart chart", "src/sql sql", "src/storage storage"]
        self.write({".ci/long_checks.toml": DEFINITIONS.replace("owns = []", 'owns = ["src/sql_tests"]')})
        assert self.checks("owners", "--only", "long")[2] == "src/sql_tests long\n"

    def test_equally_specific_patterns_share_a_file(self):
        self.write({".ci/long_checks.toml": DEFINITIONS.replace("owns = []", 'owns = ["chart", "src"]')})
        owners = self.checks("owners", "--only", "chart long")[2].splitlines()
        assert owners == ["chart chart", "chart long", "src/sql long"]

    def test_quoted_argument_reaches_make_as_one_word(self):
        self.write(
            {".ci/long_checks.toml": DEFINITIONS.replace('make = "long"', """make = "sql ONLY='-first second'" """)}
        )
        assert self.checks("ci", "--only", "long")[:2] == (0, ["sql-first", "second"])

    def test_inherited_filter_does_not_reach_a_check(self):
        self.environment |= {"ONLY": "-filtered", "MAKEFLAGS": "-- ONLY=-filtered"}
        assert self.checks("ci", "--only", "sql")[:2] == (0, ["sql"])

    def test_mistakes_in_the_definitions_are_refused(self):
        for files, message in [
            ({"src/new": ""}, "no check owns src/new"),
            ({".ci/long_checks.toml": DEFINITIONS.replace('["chart"]', '["chrat"]')}, '"chrat" matches no file'),
            ({".ci/long_checks.toml": DEFINITIONS + "path = []"}, "needs exactly the keys"),
            ({".ci/results.txt": "<<<<<<< HEAD\n"}, "results.txt:1 is not a result"),
        ]:
            with self.subTest(message):
                self.write(files)
                code, ran, output = self.checks("ci")
                assert (code, ran) == (2, [])
                assert message in output
                self.git("stash", "--include-untracked")

    def test_explored_failure_can_be_replayed(self):
        code, _, output = self.call("seeds.py", "explore", "--only", "simulation", "--seconds", "0.001")
        assert (code, output.splitlines()[-1]) == (1, "sim SEED=7")
        self.write({".ci/seeds.txt": "# A comment\nsim SEED=1\n"})
        assert self.call("seeds.py", "replay")[0] == 0
        self.write({".ci/seeds.txt": "sim SEED=1\nsim SEED=7\n"})
        assert self.call("seeds.py", "replay")[0] == 1
