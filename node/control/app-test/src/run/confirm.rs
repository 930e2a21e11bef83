//! The loop that runs a scenario and makes sure of its finding. No finding that may be chance is reported after one run.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::TestError;
use crate::judge::finding::Problem;
use crate::judge::verdict::Verdict;
use crate::observation::run::Run;

/// How often a scenario with a finding is repeated, at most.
pub(super) const REPETITIONS: usize = 2;

/// How much evidence a workload's findings need.
#[derive(Clone, Copy)]
pub(crate) struct Confirmation {
    /// The number of control runs before a race, and before a difference is reported.
    pub(crate) initial_controls: usize,
    pub(crate) controls: usize,
    /// The number before a difference only in values is reported. The application may choose one of a few at random.
    pub(crate) controls_for_values: usize,
    /// Whether each control run waits for another second. Otherwise, a control run follows each run that has not passed,
    /// and shows the values that have changed with the time.
    pub(crate) spaces_controls: bool,
    /// Whether a finding must occur in every repetition, instead of in one.
    pub(crate) must_always_recur: bool,
    /// A race that takes this much longer than usual is stuck.
    pub(crate) stall_time: Duration,
}

/// A verdict and the run that it is about. Every finding has a run.
pub(crate) struct Judged {
    pub(crate) verdict: Verdict,
    pub(crate) run: Option<Run>,
}

impl Judged {
    pub(crate) fn without_run(verdict: impl Into<Verdict>) -> Self {
        Self { verdict: verdict.into(), run: None }
    }
}

/// The findings that have recurred. Other scenarios with the same problem in the same tables are not repeated.
#[derive(Default)]
pub(crate) struct Confirmed(Vec<(Option<Problem>, BTreeSet<String>)>);

impl Confirmed {
    pub(super) fn contains(&self, verdict: &Verdict) -> bool {
        self.0.contains(&(verdict.problem(), verdict.comparison.tables()))
    }

    pub(super) fn insert(&mut self, verdict: &Verdict) {
        self.0.push((verdict.problem(), verdict.comparison.tables()));
    }
}

/// One scenario, which can run several times.
pub(crate) trait Trial {
    /// `repetition` is 0 for the first run.
    fn run(&mut self, repetition: usize) -> Result<Run, TestError>;
    fn judge(&mut self, run: &Run) -> Result<Verdict, TestError>;

    /// Adds a control run, if there are too few for this verdict.
    fn add_control(&mut self, _verdict: &Verdict) -> Result<bool, TestError> {
        Ok(false)
    }

    /// Looks for a run without the fault that has the same result, although no control run has.
    fn reconsider(&mut self, run: &Run, verdict: Verdict) -> Result<Verdict, TestError>;

    /// Returns whether this finding must recur.
    fn needs_repetition(&self, verdict: &Verdict) -> bool;

    fn remember(&mut self, _confirmed: &Verdict) {}
}

fn attempt(trial: &mut impl Trial, repetition: usize) -> Result<(Verdict, Run), TestError> {
    let run = trial.run(repetition)?;
    let mut verdict = trial.judge(&run)?;
    while trial.add_control(&verdict)? {
        verdict = trial.judge(&run)?;
    }
    if verdict.depends_on_controls() {
        verdict = trial.reconsider(&run, verdict)?;
    }
    Ok((verdict, run))
}

/// With `must_always_recur`, a finding must occur twice more if its run reports a success, because occasional
/// housekeeping could be the cause, and once more otherwise. Without it, one of two repetitions suffices.
pub(crate) fn confirm(trial: &mut impl Trial, must_always_recur: bool) -> Result<Judged, TestError> {
    let (mut verdict, mut run) = attempt(trial, 0)?;
    if !verdict.is_finding() || !trial.needs_repetition(&verdict) {
        return Ok(Judged { verdict, run: Some(run) });
    }
    for repetition in 1..=REPETITIONS {
        let (repeated, repeated_run) = attempt(trial, repetition)?;
        if !repeated.is_finding() {
            if must_always_recur || repetition == REPETITIONS {
                return Ok(Judged { verdict: repeated, run: Some(repeated_run) });
            }
        } else if !must_always_recur || !repeated_run.has_succeeded() {
            break;
        } else if repeated.comparison.tables().len() < verdict.comparison.tables().len() {
            (verdict, run) = (repeated, repeated_run);
        }
    }
    trial.remember(&verdict);
    Ok(Judged { verdict, run: Some(run) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::judge::finding::{Damage, Finding};
    use crate::judge::tests::script::run_script;
    use crate::judge::verdict::Conclusion;

    /// Each run takes a letter: `w` for wrong data, `f` for that with a failure, and `.` for a pass.
    struct ScriptedTrial {
        letters: std::str::Chars<'static>,
        is_wrong: bool,
    }

    impl Trial for ScriptedTrial {
        fn run(&mut self, _: usize) -> Result<Run, TestError> {
            let letter = self.letters.next().expect("no further run is needed");
            self.is_wrong = letter != '.';
            Ok(run_script(if letter == 'f' { "fail" } else { "" }, 1, false))
        }

        fn judge(&mut self, _: &Run) -> Result<Verdict, TestError> {
            Ok(if self.is_wrong {
                Finding::WrongData(Damage::Other).into()
            } else {
                Conclusion::Passed.into()
            })
        }

        fn reconsider(&mut self, _: &Run, verdict: Verdict) -> Result<Verdict, TestError> {
            Ok(verdict)
        }

        fn needs_repetition(&self, _: &Verdict) -> bool {
            true
        }
    }

    #[test]
    fn finding_is_reported_only_if_it_recurs() {
        for (must_always_recur, letters, expected) in [
            (false, ".", false),
            (false, "ww", true),
            (false, "w.w", true),
            (false, "w..", false),
            (true, "w.", false),
            (true, "ww.", false),
            (true, "www", true),
            (true, "ff", true),
        ] {
            let mut trial = ScriptedTrial { letters: letters.chars(), is_wrong: false };
            let judged = confirm(&mut trial, must_always_recur).unwrap();
            assert_eq!((judged.verdict.is_finding(), trial.letters.as_str()), (expected, ""), "{letters}");
        }
    }
}
