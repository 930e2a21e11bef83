from unittest import TestCase

from comparison import Answer, difference, exact_difference, observation_difference, script_difference
from report import line_differences
from suites import Outcome, compare_outcomes

DOUBLE, BIGINT, DECIMAL, VARCHAR = 5, 8, 246, 253


def column(kind: int | str, *cells: str | None) -> Answer:
    return Answer([([kind], [(None if cell is None else cell.encode(),) for cell in cells])])


class GeneratedStatements(TestCase):
    def test_exact_types_have_no_tolerance(self) -> None:
        for kind, right, wrong, expected in [
            (BIGINT, "9007199254740993", "9007199254740992", "other rows"),
            (BIGINT, "20240115120000", "20240116120000", "other rows"),
            (DECIMAL, "1234567.89", "1234567.99", "other rows"),
            (DECIMAL, "1.50", "1.5", "only trailing zeros differ"),
            (VARCHAR, "0.3", "0.30000000000000004", "other rows"),
            (VARCHAR, "ABC", "abc", "other letter case or accent"),
            (VARCHAR, "", None, "other rows"),
            (DOUBLE, "1234567.89", "1234567.99", "other rows"),
            (DOUBLE, "0.3", "0.30000000000000004", None),
        ]:
            with self.subTest(right=right, wrong=wrong):
                found = difference("SELECT DISTINCT a FROM t UNION SELECT 1", column(kind, right), column(kind, wrong))
                self.assertEqual(found, expected)

    def test_a_double_does_not_pass_for_a_decimal(self) -> None:
        found = difference("SELECT a", column(DECIMAL, "0.3"), column(DOUBLE, "0.30000000000000004"))
        self.assertEqual(found, "other rows")

    def test_only_ordered_rows_must_keep_their_order(self) -> None:
        answers = column(BIGINT, "1", "2"), column(BIGINT, "2", "1")
        self.assertIsNone(difference("SELECT a FROM t", *answers))
        self.assertEqual(difference("SELECT a FROM t ORDER BY a", *answers), "other rows")

    def test_duplicate_rows_count(self) -> None:
        self.assertEqual(
            difference("SELECT a", column(DOUBLE, "1", "1", "2"), column(DOUBLE, "1", "2", "2")), "other rows"
        )

    def test_the_exact_comparison_includes_doubles_and_scales(self) -> None:
        self.assertEqual(exact_difference(column(DOUBLE, "0.3"), column(DOUBLE, "0.30000000000000004")), "other rows")
        self.assertEqual(exact_difference(column(DECIMAL, "1.0"), column(DECIMAL, "1")), "only trailing zeros differ")


class Errors(TestCase):
    def test_every_comparator_compares_error_codes(self) -> None:
        for mysql, borealis, expected in [
            (Answer(code=1062, message="one"), Answer(code=1062, message="another"), None),
            (Answer(code=1062), Answer(code=1064), "error 1064 for 1062"),
            (Answer(code=1062), Answer(), "no error 1062"),
            (Answer(), Answer(code=1105), "error 1105"),
            (Answer(code=2013, lost=True), Answer(), "no answer from MySQL"),
            (Answer(code=2013, lost=True), Answer(code=2013, lost=True), "no answer"),
        ]:
            with self.subTest(expected):
                self.assertEqual(difference("DO 1", mysql, borealis), expected)
                self.assertEqual(script_difference("DO 1", mysql, borealis), expected)
                self.assertEqual(exact_difference(mysql, borealis), expected)

    def test_another_error_code_does_not_hide_another_state(self) -> None:
        self.assertEqual(observation_difference(["error 1062", "1"], ["error 1048", "1"]), "error 1048 for 1062")
        self.assertEqual(observation_difference(["error 1062", "1"], ["error 1048", "2"]), "other state after an error")
        self.assertEqual(observation_difference(["error 1062", "1"], ["1 affected", "2"]), "no error 1062")
        self.assertEqual(observation_difference(["1 affected", "1"], ["1 affected", "2"]), "other result or state")


class Scripts(TestCase):
    def test_values_are_exact(self) -> None:
        for sql, right, wrong in [
            ("SELECT a", "[1.0]", "[1]"),
            ("SHOW COLUMNS FROM t", "A", "a"),
            ("SHOW COLUMNS FROM t", None, ""),
        ]:
            with self.subTest(right=right, wrong=wrong):
                self.assertEqual(script_difference(sql, column("a", right), column("a", wrong)), "other value of a")

    def test_storage_options_are_left_out(self) -> None:
        answers = (column("Create Table", text) for text in ("(a int) ENGINE=InnoDB ROW_FORMAT=COMPACT", "(a int)"))
        self.assertIsNone(script_difference("SHOW CREATE TABLE t", *answers))


class Suites(TestCase):
    def test_a_line_that_only_one_server_causes_is_a_difference(self) -> None:
        found = line_differences(["a → 1", "b", "b"], ["a → 2", "b", "ERROR"])
        self.assertEqual([one.case for one in found], ["a", "b", "ERROR"])

    def test_only_failures_that_mysql_lacks_are_differences(self) -> None:
        report = compare_outcomes("suite", Outcome(10, {"both"}), Outcome(9, {"both", "one"}))
        self.assertEqual([(one.found, one.case) for one in report.differences], [("fails", "one")])
        self.assertEqual(report.row, "| suite | 9 of 10 tests that pass on MySQL | 90.0 % |")

    def test_a_suite_that_ends_early_differs(self) -> None:
        report = compare_outcomes("suite", Outcome(10, set()), Outcome(0, set()))
        self.assertEqual([(one.found, one.case) for one in report.differences], [("tests that do not run", "10")])
