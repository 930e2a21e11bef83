from unittest import TestCase

import gate
import pieces


class Pieces(TestCase):
    def test_every_member_of_a_suite_is_in_exactly_one_piece(self) -> None:
        for suite, names in pieces.PIECES.items():
            self.assertTrue(all(map(pieces.selection, names)), suite)
            members = [member for name in names for member in pieces.selection(name)]
            self.assertEqual(sorted(members), sorted(set(pieces.selection(suite))))

    def test_a_suite_expands_to_each_of_its_pieces_once(self) -> None:
        self.assertEqual(pieces.expand(["tools-cli", "cases", "tools"]), ["tools-cli", "cases", "tools-web"])

    def test_a_piece_lists_only_the_differences_of_its_own_members(self) -> None:
        for piece in pieces.SUITE_OF_PIECE:
            known = gate.KnownDifferences.load(piece)
            for _, case in known.required | known.optional:
                # Django writes `test (application.module...)`, and a program's lines start with `program:`.
                owners = [
                    name for name in pieces.selection(piece) if case.startswith(f"{name}:") or f" ({name}." in case
                ]
                self.assertTrue(owners, f"{piece}: {case}")
