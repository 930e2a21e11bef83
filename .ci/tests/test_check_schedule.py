"""Tests of the order in which checks run."""

import datetime as dt
import math
import unittest

from check_definitions import Check, Definitions
from check_results import Result
from check_schedule import Commit, Schedule

START = dt.datetime(2020, 1, 1, tzinfo=dt.UTC)
OVERDUE_COMMITS = 10


class Project:
    """Each check owns the file of its own name. The checks have passed in the given order."""

    def __init__(self, **minutes):
        self.minutes, self.versions = minutes, dict.fromkeys(minutes, 0)
        self.history, self.results, self.uncommitted, self.now = [], {}, set(), START
        self.commit(*minutes)
        for name in minutes:
            self.run(name)

    def edit(self, *names):
        for name in names:
            self.versions[name] += 1
        self.uncommitted.update(names)

    def commit(self, *names):
        self.edit(*names)
        self.now += dt.timedelta(minutes=1)
        self.history.insert(0, Commit(f"{len(self.history):08}", self.now.timestamp(), frozenset(self.uncommitted)))
        self.uncommitted = set()

    def run(self, name, *, has_passed=True):
        self.now += dt.timedelta(minutes=1)
        digest = str(self.versions[name])
        self.results[name] = Result(has_passed, self.history[0].name, self.now, 60 * self.minutes[name], digest)

    def schedule(self):
        checks = {
            name: Check(name, name, minutes, frozenset([name]), str(self.versions[name]))
            for name, minutes in self.minutes.items()
        }
        return Schedule(Definitions(checks, 25 * 60, OVERDUE_COMMITS, []), self.results, self.history, self.uncommitted)

    def plan(self, minutes_left=math.inf):
        return [check.name for check in self.schedule().select_for_ci(60 * minutes_left)]

    def release(self, days_later=0):
        return [check.name for check in self.schedule().order_for_release(self.now + dt.timedelta(days=days_later), "")]


class ScheduleTest(unittest.TestCase):
    def test_failures_come_before_changes_and_changes_before_old_results(self):
        project = Project(oldest=1, old=1, earlier=1, later=1, edited=1, failed=1, new=1)
        del project.results["new"]
        project.run("failed", has_passed=False)
        project.commit("earlier")
        project.commit("later")
        project.commit("new")
        project.edit("edited")
        assert project.plan() == ["failed", "edited", "later", "earlier", "new", "oldest", "old"]

    def test_shorter_check_fills_the_rest_of_the_budget(self):
        assert Project(a=15, b=15, c=10, d=1).plan() == ["a", "c"]

    def test_selection_fits_the_time_that_is_left(self):
        assert Project(a=15, b=8, c=5, d=2).plan(minutes_left=10) == ["b", "d"]

    def test_first_check_may_take_thirty_minutes(self):
        assert Project(too_long=31, long=30, short=1).plan() == ["long"]

    def test_long_checks_get_a_turn_although_every_commit_makes_another_check_due(self):
        project = Project(long=30, new=30, busy=5)
        del project.results["new"]
        ran = []
        for _ in range(OVERDUE_COMMITS + 3):
            project.commit("busy")
            for name in project.plan():
                project.run(name)
                ran.append(name)
        assert ran == ["busy"] * OVERDUE_COMMITS + ["new", "long", "busy"]

    def test_new_check_gets_a_turn_although_its_own_files_keep_changing(self):
        project = Project(new=20, busy=20)
        del project.results["new"]
        for _ in range(OVERDUE_COMMITS + 1):
            project.run("busy")
            project.commit("busy", "new")
        assert project.plan() == ["new"]

    def test_overdue_check_that_does_not_fit_leaves_its_turn_to_the_next(self):
        project = Project(longest=29, long=20, busy=10)
        for _ in range(OVERDUE_COMMITS + 1):
            project.run("busy")
            project.commit("busy")
        assert project.plan(minutes_left=25) == ["long"]

    def test_one_slow_pass_does_not_exclude_a_check(self):
        project = Project(slow=31)
        project.minutes["slow"] = 20
        assert project.plan() == ["slow"]

    def test_age_of_a_rebased_result_comes_from_its_time(self):
        project = Project(a=1)
        result = Result(has_passed=True, commit="rebased", finished=project.now, seconds=1, digest="1")
        project.commit()
        project.commit()
        assert project.schedule().commits_since_result(result) == 2

    def test_release_takes_the_oldest_first(self):
        project = Project(failed=1, long=60, short=1, new=1, unchanged=1)
        del project.results["new"]
        project.commit("short", "long")
        project.run("failed", has_passed=False)
        assert project.release() == ["new", "long", "short", "failed"]
        assert project.release(days_later=31) == ["new", "long", "short", "unchanged", "failed"]
