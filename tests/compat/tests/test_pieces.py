from unittest import TestCase

import gate
import pieces
from report import Difference, Report, combine_pieces, suite_row


class Pieces(TestCase):
    def test_every_member_of_a_suite_is_in_exactly_one_piece(self) -> None:
        for suite, names in pieces.PIECES.items():
            self.assertTrue(all(map(pieces.selection, names)), suite)
            members = [member for name in names for member in pieces.selection(name)]
            self.assertEqual(sorted(members), sorted(set(pieces.selection(suite))))

    def test_a_suite_expands_to_each_of_its_pieces_once(self) -> None:
        self.assertEqual(pieces.expand(["tools-cli", "cases", "tools"]), ["tools-cli", "cases", "tools-web"])

    def test_a_suite_has_the_sum_of_its_pieces_from_one_commit(self) -> None:
        first = Report(suite_row("a", 1999, 2000), 2000, [Difference("fails")], origin="MySQL, Monday | 1234")
        second = Report(suite_row("b", 500, 500), 500, origin="MySQL, Tuesday | 1234")
        suite = combine_pieces("suite", [first, second])
        self.assertEqual(suite.row, "| suite | 2,499 of 2,500 tests that pass on MySQL | 100.0 % |")
        self.assertEqual((suite.differences, suite.origin), (first.differences, second.origin))
        second.origin = "MySQL, Tuesday | 5678"
        with self.assertRaisesRegex(SystemExit, "1234 and 5678"):  # noqa: PT027
            combine_pieces("suite", [first, second])

    def test_a_piece_lists_only_the_differences_of_its_own_members(self) -> None:
        for piece in pieces.SUITE_OF_PIECE:
            known = gate.KnownDifferences.load(piece)
            for _, case in known.required | known.optional:
                # Django writes `test (application.module...)`, and a program's lines start with `program:`.
                owners = [
                    name for name in pieces.selection(piece) if case.startswith(f"{name}:") or f" ({name}." in case
                ]
                self.assertTrue(owners, f"{piece}: {case}")
