from unittest import TestCase

import gate
import pieces
from explanations import explain, rules
from gate import KnownDifferences
from report import Difference, Report
from runner import TITLES

WRONG_ROWS = Difference("other rows", "SELECT 1", case="7")
WRONG_CODE = Difference("error 1064 for 1062", "INSERT INTO t VALUES (1)", case="8")
WAIT = Difference("a wait or deadlock differs", case="9")


def report(*differences: Difference, cases: int = 100) -> Report:
    return Report("", cases, list(differences))


def key(difference: Difference) -> gate.Key:
    return difference.kind, difference.case


class Lists(TestCase):
    known = KnownDifferences(100, {key(WRONG_ROWS)}, {key(WAIT)})

    def problems(self, run: Report) -> list[gate.Key]:
        return list(gate.check_list("values", run, self.known))

    def test_listed_differences_pass(self) -> None:
        self.assertEqual(self.problems(report(WRONG_ROWS)), [])
        self.assertEqual(self.problems(report(WRONG_ROWS, WAIT)), [])

    def test_a_new_difference_fails(self) -> None:
        self.assertEqual(self.problems(report(WRONG_ROWS, WRONG_CODE)), [key(WRONG_CODE)])

    def test_a_difference_that_is_gone_fails(self) -> None:
        self.assertEqual(self.problems(report()), [key(WRONG_ROWS)])

    def test_a_listed_case_must_differ_in_the_same_way(self) -> None:
        changed = Difference("error 1105", case=WRONG_ROWS.case)
        self.assertEqual(self.problems(report(changed)), [key(changed), key(WRONG_ROWS)])

    def test_too_few_cases_fail(self) -> None:
        too_few = [(gate.TOO_FEW_CASES, "")]
        self.assertEqual(self.problems(report(WRONG_ROWS, cases=99)), too_few)
        self.assertEqual(list(gate.check_list("values", report(cases=0), KnownDifferences(0))), too_few)
        self.assertEqual(list(gate.check_rules("values", report(cases=99), 100)), too_few)

    def test_a_rule_can_ignore_a_result_but_not_an_error(self) -> None:
        plan, error = (
            Difference(found, "EXPLAIN SELECT 1", case="a:1") for found in ("other value of id", "error 1105")
        )
        self.assertEqual(list(gate.check_list("statements", report(plan, error), KnownDifferences(1))), [key(error)])

    def test_an_update_keeps_only_the_optional_entries_that_did_not_occur(self) -> None:
        previous = KnownDifferences(1, {key(WRONG_ROWS)}, {(WAIT.kind, "3")})
        updated = gate.updated("schedules", report(WAIT, WRONG_CODE), 100, previous)
        self.assertEqual(updated, KnownDifferences(100, {key(WRONG_CODE)}, {(WAIT.kind, "3"), key(WAIT)}))

    def test_a_written_list_reads_back(self) -> None:
        names = {("fails", f'test "{number}", é\\') for number in range(30)}
        known = KnownDifferences(5, names, {("other rows", str(number)) for number in range(100)})
        self.assertEqual(KnownDifferences.parse(known.render("django")), known)

    def test_a_list_has_no_column_names(self) -> None:
        self.assertEqual(Difference("other value of concat(a,\nb)").kind, "other value")

    def test_every_comparison_has_a_list_and_valid_rules(self) -> None:
        self.assertEqual({path.stem for path in gate.DIRECTORY.iterdir()}, set(pieces.expand(TITLES)))
        for comparison in pieces.expand(TITLES):
            self.assertGreater(KnownDifferences.load(comparison).minimum_cases, 0)
            rules(comparison)


class Rules(TestCase):
    def test_another_seed_fails_on_unexplained_differences(self) -> None:
        self.assertEqual(list(gate.check_rules("schedules", report(WAIT, WRONG_ROWS), 100)), [key(WRONG_ROWS)])

    def test_no_rule_explains_an_ordinary_mistake(self) -> None:
        wrong_value = Difference("other value of user", "SELECT user, version FROM accounts")
        for comparison in TITLES:
            for difference in (WRONG_ROWS, WRONG_CODE, wrong_value):
                self.assertIsNone(explain(comparison, difference), comparison)


class SecondRun(TestCase):
    def test_only_a_repeated_problem_fails(self) -> None:
        first, second = {("wait", "1"): "", ("wait", "2"): ""}, {("wait", "2"): "", ("wait", "3"): ""}
        self.assertEqual(list(gate.confirm(first, "wait", lambda: second)), [("wait", "2")])

    def test_a_problem_that_load_cannot_cause_fails_in_either_run(self) -> None:
        wait, rows = {("wait", "1"): ""}, {("rows", "1"): ""}
        self.assertEqual(gate.confirm(rows, "wait", dict), rows)
        self.assertEqual(gate.confirm(wait, "wait", lambda: rows), rows)
        self.assertEqual(gate.confirm(wait, None, dict), wait)
