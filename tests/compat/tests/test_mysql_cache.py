import io
import os
from contextlib import redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import TestCase
from unittest.mock import Mock, patch

import gate
import mysql_cache
import pieces
from mysql_cache import Inputs
from suites import Outcome, compare_outcomes

GOOD = Outcome(10, {"both"}, ("program: rows → 1",))
CHANGED = Outcome(10, {"both"}, ("program: rows → 2",))


class CacheCase(TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(TemporaryDirectory()))
        self.enterContext(patch.dict(os.environ, XDG_CACHE_HOME=str(self.directory / "cache")))
        self.output = self.enterContext(redirect_stdout(io.StringIO()))


class Entries(CacheCase):
    def setUp(self) -> None:
        super().setUp()
        self.entry = self.directory / "cache/entry.json"

    def check(self, borealis: Outcome, mysql: Outcome | BaseException, *, reads_cache: bool = True) -> tuple[bool, int]:
        """Returns whether the check passes, and how often MySQL has run."""

        def passes_against(reference: Outcome) -> bool:
            return not gate.check_list("programs", compare_outcomes("", reference, borealis), gate.KnownDifferences(10))

        run_mysql = Mock(side_effect=[mysql])
        reference = mysql_cache.mysql_outcome(self.entry, borealis, run_mysql, passes_against, reads_cache=reads_cache)
        return passes_against(reference), run_mysql.call_count

    def test_a_second_check_uses_the_cache_and_says_so(self) -> None:
        self.assertEqual(self.check(GOOD, GOOD), (True, 1))
        self.assertEqual(self.output.getvalue(), "")
        self.assertEqual(self.check(GOOD, GOOD), (True, 0))
        self.assertIn(f"cached result {self.entry}", self.output.getvalue())
        self.assertEqual(list(self.entry.parent.iterdir()), [self.entry])

    def test_a_stale_entry_is_replaced(self) -> None:
        self.check(GOOD, GOOD)
        self.assertEqual(self.check(CHANGED, CHANGED), (True, 1))
        self.assertEqual(mysql_cache.load(self.entry), CHANGED)

    def test_a_regression_fails_against_a_new_run(self) -> None:
        self.check(GOOD, GOOD)
        self.assertEqual(self.check(CHANGED, GOOD), (False, 1))

    def test_a_confirming_run_does_not_read_the_cache(self) -> None:
        self.check(GOOD, GOOD)
        self.assertEqual(self.check(GOOD, CHANGED, reads_cache=False), (False, 1))

    def test_a_failure_by_chance_excuses_no_later_regression(self) -> None:
        flaky = Outcome(10, {"both", "flaky"}, GOOD.lines)
        for first_borealis in (GOOD, flaky):
            self.assertEqual(self.check(first_borealis, flaky, reads_cache=False), (True, 1))
            self.assertEqual(self.check(GOOD, GOOD), (True, 0))
            self.assertEqual(self.check(flaky, GOOD), (False, 1))

    def test_an_incomplete_run_is_not_cached(self) -> None:
        self.assertEqual(self.check(GOOD, Outcome(9, set(), GOOD.lines)), (False, 1))
        broken = Outcome(10, set(), ("program: failed: 1",))
        for mysql, error in ((broken, SystemExit), (KeyboardInterrupt(), KeyboardInterrupt)):
            with self.assertRaises(error):  # noqa: PT027
                self.check(broken, mysql)
        self.assertFalse(self.entry.exists())

    def test_an_unreadable_entry_is_missing(self) -> None:
        self.check(GOOD, GOOD)
        whole = self.entry.read_bytes()
        damaged = [b"\xff", b"[]", b"{}", whole.replace(b"10", b'"10"'), whole.replace(b'"both"', b"[]")]
        for content in damaged + [whole[:length] for length in range(len(whole))]:
            self.entry.write_bytes(content)
            self.assertIsNone(mysql_cache.load(self.entry), content)
        self.assertEqual(self.check(GOOD, GOOD), (True, 1))
        self.assertEqual(mysql_cache.load(self.entry), GOOD)

    def test_a_cache_that_cannot_be_written_fails_no_check(self) -> None:
        self.entry.parent.touch()
        self.assertEqual(self.check(GOOD, GOOD), (True, 1))
        self.assertIn("cannot cache", self.output.getvalue())


class Keys(CacheCase):
    FILES = ("suites.py", "program.js", "package-lock.json", "version")

    def checkout(self, name: str, changed: str = "") -> Path:
        (directory := self.directory / name).mkdir()
        for file in self.FILES:
            (directory / file).write_text("2" if file == changed else "1")
        return directory

    def path(self, checkout: Path, comparison: str = "tools-web", version: str = "8.0.33") -> Path:
        inputs = Inputs(["*.js"], ["package-lock.json"], [("cat", str(checkout / "version"))])
        return mysql_cache.entry_path(comparison, version, inputs, checkout, checkout)

    def test_checkouts_share_an_entry_in_the_users_cache(self) -> None:
        path = self.path(self.checkout("one"))
        self.assertEqual(path, self.path(self.checkout("two")))
        self.assertTrue(path.is_relative_to(self.directory / "cache/borealis"))

    def test_every_input_changes_the_entry(self) -> None:
        checkout = self.checkout("unchanged")
        paths = [
            self.path(checkout),
            self.path(checkout, version="8.0.34"),
            self.path(checkout, comparison="tools-cli"),
        ]
        paths += [self.path(self.checkout(f"other-{file}", file)) for file in self.FILES]
        with patch.dict(pieces.PIECES["tools"], {"tools-web": "adminer"}):
            paths.append(self.path(checkout))
        self.assertEqual(len(set(paths)), len(paths))

    def test_the_listed_sources_exist(self) -> None:
        for inputs in mysql_cache.INPUTS.values():
            for pattern in (*mysql_cache.SHARED_SOURCES, *inputs.sources):
                self.assertTrue(list(mysql_cache.COMPAT.glob(pattern)), pattern)

    def test_every_piece_is_cached(self) -> None:
        self.assertEqual([piece for piece in pieces.SUITE_OF_PIECE if not mysql_cache.inputs_of(piece)], [])
