"""Tests of parts.py and seeds.py, in a small repository whose checks are make targets."""

import datetime as dt
import os
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[1]
DEFINITIONS = """
ci_minutes = 2
ci_longest_minutes = 3
shared_paths = ["Cargo.lock"]
required_paths = ["src", "!@tests"]
[groups]
tests = ["src/*_tests"]
[parts.sql]
make = "sql"
minutes = 1
paths = ["src/sql*", "!@tests"]
[parts.storage]
make = "storage"
minutes = 1
paths = ["src/storage"]
[parts.chart]
make = "chart"
minutes = 1
paths = ["chart"]
[parts.long]
make = "long"
minutes = 3
paths = ["src/s*", "!@tests"]
"""
# A check runs the file that it covers.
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
        self.git("init")
        (self.root / "target").mkdir()
        sources = dict.fromkeys(["src/sql", "src/sql_tests", "src/storage", "chart", "Cargo.lock"], "true")
        self.commit(
            sources
            | {".ci/parts.toml": DEFINITIONS, ".ci/results.txt": "", "Makefile": MAKEFILE, ".gitignore": "target"}
            | {"e2e/groups.txt": "small always A smoke test\n"}
        )

    def git(self, *arguments):
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *settings, *arguments], cwd=self.root, check=True, capture_output=True)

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

    def parts(self, *arguments):
        return self.call("parts.py", *arguments)

    def record(self):
        return (self.root / ".ci/results.txt").read_text()

    def pass_all(self, *, minutes=1):
        """Records a pass of each part that took the given time."""
        assert self.parts("release")[0] == 0
        rows = [line.split() for line in self.record().splitlines() if not line.startswith("#")]
        self.commit({".ci/results.txt": "".join(f"{' '.join(row[:4])} {60 * minutes} {row[5]}\n" for row in rows)})

    def set_date(self, part, date):
        rows = [line.split() for line in self.record().splitlines()]
        rows = [[*row[:3], str(date), *row[4:]] if row[0] == part else row for row in rows]
        self.commit({".ci/results.txt": "".join(" ".join(row) + "\n" for row in rows)})

    def test_newest_change_comes_first_and_fails_ci(self):
        self.pass_all(minutes=2)
        self.commit({"chart": "true # changed"})
        self.commit({"src/storage": "false"})
        before = self.record()
        code, ran, output = self.parts("ci")
        assert (code, ran) == (1, ["storage"])
        assert "\nchart " in output.partition("still due")[2]
        assert self.record() == before

    def test_uncommitted_change_is_the_newest(self):
        self.pass_all(minutes=2)
        self.commit({"src/storage": "true # changed"})
        self.write({"chart": "false"})
        assert self.parts("ci")[:2] == (1, ["chart"])

    def test_remaining_time_goes_to_the_oldest_pass(self):
        self.pass_all()
        self.set_date("long", dt.date(2020, 1, 1))
        self.commit({"chart": "true # changed"})
        assert self.parts("ci")[:2] == (0, ["chart", "long"])

    def test_part_over_the_budget_runs_alone_if_it_is_first(self):
        self.pass_all(minutes=3)
        assert self.parts("ci")[:2] == (0, [])
        self.commit({"src/sql": "true # changed"})
        assert self.parts("ci")[:2] == (0, ["sql"])
        self.pass_all(minutes=4)
        self.commit({"src/sql": "true # changed again"})
        assert self.parts("ci")[:2] == (0, [])

    def test_failure_stays_until_it_is_fixed(self):
        self.pass_all(minutes=2)
        self.commit({"src/sql": "false"})
        assert self.parts("release")[:2] == (1, ["sql", "long"])
        self.commit({"chart": "true # changed"})
        assert "FAILED" in self.parts("plan")[2]
        code, ran, _ = self.parts("ci")
        assert (code, ran[0]) == (1, "sql")
        assert self.parts("release")[:2] == (1, ["chart", "sql"])
        self.commit({"src/sql": "true"})
        assert self.parts("release")[0] == 0
        assert "failed" not in self.record()

    def test_release_check_repeats_only_what_is_due(self):
        assert self.parts("release", "--parts", "sql,chart")[:2] == (1, ["sql", "chart"])
        assert self.parts("release")[:2] == (0, ["storage", "long"])
        self.commit({"src/sql_tests": "changed", "README.md": "new"})
        assert self.parts("release")[:2] == (0, [])
        self.commit({".ci/parts.toml": DEFINITIONS.replace('make = "chart"', 'make = "chart N=2"')})
        assert self.parts("release")[:2] == (0, ["chart"])
        self.commit({"Makefile": MAKEFILE.replace("sh chart", "sh -e chart")})
        assert self.parts("release")[:2] == (0, ["chart"])
        self.commit({"Cargo.lock": "changed"})
        assert len(self.parts("release")[1]) == 4

    def test_old_pass_does_not_count_for_a_release(self):
        self.pass_all()
        self.set_date("storage", dt.datetime.now(dt.UTC).date() - dt.timedelta(days=31))
        assert self.parts("release")[:2] == (0, ["storage"])

    def test_interrupted_release_check_keeps_finished_parts(self):
        self.commit({"src/storage": "echo started >target/pipe; sleep 600"})
        os.mkfifo(self.root / "target/pipe")
        with subprocess.Popen(
            [TOOLS / "parts.py", "release"],
            cwd=self.root,
            env=self.environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as process:
            (self.root / "target/pipe").read_text()
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 1
        assert [line.split()[:2] for line in self.record().splitlines() if line[0] != "#"] == [["sql", "passed"]]

    def test_part_that_reaches_the_time_limit_stays_due(self):
        self.pass_all(minutes=0)
        self.commit({"chart": "sleep 600"})
        code, ran, output = self.parts("ci", "--seconds", "33")
        assert (code, ran) == (0, ["chart"])
        assert "\nchart " in output.partition("still due")[2].partition("not finished")[0]
        assert "\nchart " in output.partition("not finished")[2]
        assert self.parts("ci", "--parts", "sql", "--seconds", "1")[:2] == (1, [])
        assert self.parts("release", "--seconds", "1")[:2] == (1, [])

    def test_no_result_is_recorded_for_other_code_than_the_commit(self):
        self.write({"src/sql": "true # changed"})
        assert self.parts("release")[:2] == (2, [])
        self.commit({"src/sql": "echo changed >chart"})
        assert self.parts("release")[:2] == (2, ["sql"])
        assert self.record() == ""

    def test_inherited_filter_does_not_reach_a_part(self):
        self.environment |= {"ONLY": "-filtered", "MAKEFLAGS": "-- ONLY=-filtered"}
        assert self.parts("ci", "--parts", "sql")[:2] == (0, ["sql"])

    def test_mistakes_in_the_definitions_are_refused(self):
        for files, message in [
            ({"src/new": ""}, "no part covers src/new"),
            ({".ci/parts.toml": DEFINITIONS.replace('["chart"]', '["chrat"]')}, '"chrat" matches no file'),
            ({".ci/parts.toml": DEFINITIONS + "path = []"}, "needs exactly the keys"),
            ({"e2e/groups.txt": "pause serverless Auto-pause\n"}, "no part runs these sets"),
            ({".ci/results.txt": "<<<<<<< HEAD\n"}, "results.txt:1 is not a result"),
        ]:
            with self.subTest(message):
                self.write(files)
                code, ran, output = self.parts("ci")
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
