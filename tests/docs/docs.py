"""usage: docs.py TARGET_DIRECTORY PAGE.md...

Runs the `sh` blocks of each page in order, with an empty home directory. Every command must succeed.

A `text` block is the documented output of the `sh` block before it. Each of its lines must appear in the real output,
in any order, after the values in MASKS are masked. A line of `...` marks omitted output.

A comment on the line before a block changes how the block is treated:

    <!-- docs-test: skip REASON -->   The commands cannot run here.
    <!-- docs-test: retry -->         The commands are repeated until their output matches. Use it for status queries.
    <!-- docs-test: background -->    The commands keep running, as in a second terminal.
    <!-- docs-test: later -->         This text block is further output of the background commands.
    <!-- docs-test: ctrl-c -->        This text block is what the background commands print when they get Ctrl-C.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_SECONDS = 90
DOCUMENTED_HOME = "/home/you"
BLOCK = re.compile(
    r"^(?: *<!-- docs-test: (?P<marker>[^\n]*?) -->\n)?(?P<indent> *)```(?P<language>\w*)\n(?P<body>.*?)^(?P=indent)```$",
    re.MULTILINE | re.DOTALL,
)
# The markers that each language allows. Blocks in other languages are rejected, so that no command goes untested.
MARKERS = {"sh": {"", "skip", "retry", "background"}, "text": {"", "later", "ctrl-c"}, "python": {""}, "yaml": {""}}
# Values that differ between runs.
MASKS = [
    (r"\s+", " "),
    (r"(MYSQL_PWD|key)=\w+", r"\1=SECRET"),
    (r"\b\d+(\.\d+)? (ms|s)\b", "DURATION"),
    (r"\d+ http://", "PID http://"),
    (r"http://127\.0\.0\.1:\d+", "URL"),
    # `make kind` gives out ports in the order in which the clusters are added. quickstart.py connects to each.
    (r"^((shop|orders)-\S+) 127\.0\.0\.1:300\d\d$", r"\1 NODE_PORT"),
    (r"Acknowledged (rows|orders): [1-9]\d*", r"Acknowledged \1: COUNT"),
    # The log of examples/order-service.
    (r"^\d\d:\d\d:\d\d |, \d+ retried", ""),
    (r"\b[1-9]\d* (orders on|FAILED)", r"COUNT \1"),
    (r"\(error \d+( \d+)*\)", "(error CODE)"),
    (r"borealis_watch_\w+", "borealis_watch_ID"),
    # A blue/green deployment.
    (r"(bgd|green)-\w+", r"\1-ID"),
    (r" \(green is applying [^)]*\)", ""),
    (r"running 127\.0\.0\.1:\d{5}\b", "running ADDRESS"),
    (r"changelog\.\d+ and position \d+", "COORDINATES"),
    # The client gets 2006 or 2013, depending on whether it was sending or receiving.
    (r"Error 20(06|13)\b", "Error CONNECTION_LOST"),
    # Any instance of a single-master cluster can win an election.
    (r"\bshop-\d(, shop-\d)*", "shop-N"),
]


class PageError(Exception):
    """A page is malformed, or its commands do not behave as documented."""


@dataclass
class Step:
    """A command block with its documented output, or further output of the background commands."""

    line: int
    marker: str
    commands: str = ""
    expected: list[str] = field(default_factory=list)


def parse(page: str) -> list[Step]:
    steps: list[Step] = []
    blocks = list(BLOCK.finditer(page))
    if 2 * len(blocks) != page.count("```"):
        raise PageError("a code block has a malformed fence")
    if sum(block["marker"] is not None for block in blocks) != page.count("<!-- docs-test"):
        raise PageError("a docs-test comment is not directly above a code block")
    for block in blocks:
        line = page.count("\n", 0, block.start("body"))
        marker, _, reason = (block["marker"] or "").partition(" ")
        language, body = block["language"], textwrap.dedent(block["body"])
        if marker not in MARKERS.get(language, ()):
            raise PageError(
                f"line {line}: unsupported language {language!r} or marker {marker!r}; see tests/docs/docs.py"
            )
        if marker == "skip" and not reason:
            raise PageError(f"line {line}: a skipped block needs a reason")
        if language == "sh":
            steps.append(Step(line, marker, commands=body))
        elif language == "text":
            if marker:
                steps.append(Step(line, marker))
            elif not steps or steps[-1].expected:
                raise PageError(f"line {line}: this output does not follow a command block")
            steps[-1].expected = [text for text in body.splitlines() if text.strip() not in {"", "..."}]
    return steps


def mask(line: str) -> str:
    for pattern, replacement in MASKS:
        line = re.sub(pattern, replacement, line)
    return line.strip()


def missing_lines(expected: list[str], output: str) -> list[str]:
    return list(Counter(map(mask, expected)) - Counter(map(mask, output.splitlines())))


def wait_until(condition: Callable[[], bool], seconds: int = TIMEOUT_SECONDS) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


class Terminal:
    """One block of commands in a shell of its own. Variables pass from block to block through a file."""

    def __init__(self, session: Session, step: Step) -> None:
        self.home, self.timeout_seconds = session.home, session.timeout_seconds
        self.expected: list[str] = []
        self.log = session.home.parent / f"terminal-{len(session.terminals)}.log"
        variables = shlex.quote(str(session.variables))
        save = "" if step.marker == "background" else f"export -p >{variables}"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["bash", "-ec", f". {variables}; set -ao pipefail\n{step.commands}{save}"],
                cwd=session.checkout,
                env=session.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def output(self) -> str:
        return self.log.read_text().replace(str(self.home), DOCUMENTED_HOME)

    def has_exited(self) -> bool:
        return self.process.poll() is not None

    def send(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def failure(self, problem: str) -> PageError:
        return PageError(f"{problem}\nThe output was:\n{textwrap.indent(self.output(), '    ')}")

    def expect_success(self, *, interrupted: bool = False) -> None:
        if not wait_until(self.has_exited, self.timeout_seconds):
            raise self.failure(f"the commands did not finish within {self.timeout_seconds} s")
        if self.process.returncode not in ({0, -signal.SIGINT} if interrupted else {0}):
            raise self.failure(f"the commands exited with status {self.process.returncode}")

    def expect_output(self, lines: list[str]) -> None:
        """Wait for these lines, in addition to the lines that were expected earlier."""
        self.expected += lines
        wait_until(lambda: self.has_exited() or not missing_lines(self.expected, self.output()))
        if missing := missing_lines(self.expected, self.output()):
            raise self.failure("these documented lines are missing:\n" + textwrap.indent("\n".join(missing), "    "))


class Session:
    """A reader's checkout, home directory and terminals for one page."""

    def __init__(self, directory: Path, target: Path, clean_up: str, timeout_seconds: int) -> None:
        self.clean_up, self.timeout_seconds = clean_up, timeout_seconds
        self.home, self.checkout, self.variables = directory / "home", directory / "borealis", directory / "variables"
        self.home.mkdir()
        self.checkout.mkdir()
        self.variables.touch()
        for name in ("Makefile", ".ci", "examples", "charts", "packages", "Dockerfile", "LICENSE", "NOTICE"):
            (self.checkout / name).symlink_to(ROOT / name)
        (self.checkout / "target").mkdir()
        for name in ("debug", "clients"):
            (self.checkout / "target" / name).symlink_to(target / name)
        self.environment = {"HOME": str(self.home), "PATH": os.environ["PATH"], "PREBUILT": "1"}
        self.terminals: list[Terminal] = []
        self.background: Terminal | None = None

    def start(self, step: Step) -> Terminal:
        self.terminals.append(Terminal(self, step))
        return self.terminals[-1]

    def run_to_completion(self, step: Step) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            terminal = self.start(step)
            try:
                terminal.expect_success()
                terminal.expect_output(step.expected)
            except PageError:
                if step.marker != "retry" or time.monotonic() > deadline:
                    raise
            else:
                return

    def run(self, step: Step) -> None:
        if step.marker == "background":
            if not step.expected:
                raise PageError("background commands need documented output, which shows when they are ready")
            if self.background:
                self.background.expect_success()
            self.background = self.start(step)
            self.background.expect_output(step.expected)
        elif step.marker in {"later", "ctrl-c"}:
            if not self.background:
                raise PageError("no commands are running in the background")
            if step.marker == "ctrl-c":
                self.background.send(signal.SIGINT)
                self.background.expect_success(interrupted=True)
            self.background.expect_output(step.expected)
            if step.marker == "ctrl-c":
                self.background = None
        else:
            self.run_to_completion(step)

    def run_all(self, steps: list[Step]) -> None:
        for step in steps:
            try:
                self.run(step)
            except PageError as error:
                raise PageError(f"line {step.line}: {error}") from error
        if self.background:
            self.background.expect_success()

    def close(self) -> None:
        """Stop whatever a failed page has left running."""
        wait_until(self.start(Step(0, "", self.clean_up)).has_exited)
        for terminal in self.terminals:
            if not terminal.has_exited():
                terminal.send(signal.SIGKILL)
                terminal.process.wait()


@contextlib.contextmanager
def open_session(target: Path, clean_up: str, timeout_seconds: int = TIMEOUT_SECONDS) -> Iterator[Session]:
    """`clean_up` runs when the session ends. `timeout_seconds` limits each block of commands."""
    with (
        tempfile.TemporaryDirectory() as directory,
        contextlib.closing(Session(Path(directory), target, clean_up, timeout_seconds)) as session,
    ):
        yield session


def run_page(page: Path, target: Path) -> int:
    """Return the number of blocks that were checked."""
    steps = [step for step in parse(page.read_text()) if step.marker != "skip"]
    if not steps:
        raise PageError("the page has no commands to run")
    with open_session(target, "target/debug/borealis-node playground down --yes\n", 300) as session:
        session.run_all(steps)
    return len(steps)


def main(target: str, *pages: str) -> int:
    # Exiting through an exception lets the session stop its cluster.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    # A background job inherits an ignored SIGINT. Restore it, or the commands would ignore Ctrl-C too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    failed = False
    for page in pages:
        name, started = os.path.relpath(page, ROOT), time.monotonic()
        try:
            count = run_page(Path(page), Path(target))
            print(f"ok    {name}: {count} blocks in {time.monotonic() - started:.0f} s", flush=True)
        except PageError as error:
            print(f"FAIL  {name}: {error}", flush=True)
            failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 2 else __doc__)
