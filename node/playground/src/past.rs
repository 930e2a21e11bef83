//! What the console shows of the past, and how what is done there is done: by this program's own commands, as people do it.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use console::Outcome;
use console::past::{Look, Past, Snapshot};
use tokio::sync::oneshot;

use crate::control::{self, Answer, Asker, Order};
use crate::layout::Layout;
use crate::process;
use crate::snapshots::Shelf;
use crate::status::Report;

/// How long a clone may take to say where its console is.
const PATIENCE: Duration = Duration::from_secs(10);

/// Looks at snapshots and moments whenever the console asks.
pub(crate) fn look(order: Arc<impl Fn(Order, Asker) + Send + Sync + 'static>, layout: Layout) -> Look {
    Arc::new(move || {
        let (reply, answer) = oneshot::channel();
        order(Order::Status, Asker::Console(reply));
        let layout = layout.clone();
        Box::pin(async move {
            let Ok(Answer::Status(report)) = answer.await else { return None };
            tokio::task::spawn_blocking(move || past(&layout, *report)).await.ok()
        })
    })
}

fn past(layout: &Layout, report: Report) -> Past {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let snapshots = Shelf::of(layout).all().unwrap_or_default().into_iter();
    let snapshots =
        snapshots.filter_map(|(name, seed)| seed.map(|seed| Snapshot { name, made: seed.about().made }));
    let kept = report.archive.is_some();
    let told = report.archive.map(|archive| {
        let store = archive.store.and_then(|store| store.trouble);
        (archive.restorable, archive.trouble.or(store))
    });
    let (spans, trouble) = told.unwrap_or_default();
    Past { at: now.as_millis() as u64, kept, spans, snapshots: snapshots.collect(), trouble }
}

/// Runs `playground` with these words on the cluster. What it says is the outcome.
pub(crate) fn by_command(layout: &Layout, words: Vec<String>) -> Outcome {
    let root = layout.root().to_path_buf();
    Box::pin(async {
        tokio::task::spawn_blocking(|| run(root, words)).await.map_err(|error| error.to_string())?
    })
}

/// Starts a clone, and says where it is.
pub(crate) fn clone(layout: &Layout, at: Option<String>, snapshot: Option<String>) -> Outcome {
    let (root, place) = (layout.root().to_path_buf(), layout.place_for_clone());
    let mut words = vec!["clone".to_owned(), format!("--to={}", place.display())];
    words.extend(at.map(|at| format!("--at={at}")));
    words.extend(snapshot.map(|name| format!("--snapshot={name}")));
    let clone = move || {
        run(root, words)?;
        let text = |error: &dyn std::error::Error| error.to_string();
        let there = Layout::of(Some(&place)).map_err(|error| text(&error))?;
        let asked = control::ask(&there.control_socket(), &Order::Status, PATIENCE);
        let Answer::Status(report) = asked.map_err(|error| text(&error))? else {
            return Err("the clone does not say where it is".to_owned());
        };
        let console = report.console.unwrap_or_default();
        Ok(format!(
            "A clone runs beside this cluster, with ports of its own: {console} . {} ends it.",
            there.hint("down")
        ))
    };
    Box::pin(async { tokio::task::spawn_blocking(clone).await.map_err(|error| error.to_string())? })
}

fn run(root: PathBuf, words: Vec<String>) -> Result<String, String> {
    let program = process::own_program().map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command.args(["--log", "warn", "playground", "--data-dir"]).arg(root).args(words).stdin(Stdio::null());
    let ended = command.output().map_err(|error| error.to_string())?;
    let said = |text: &[u8]| String::from_utf8_lossy(text).trim().to_owned();
    match ended.status.success() {
        true => Ok(said(&ended.stdout)),
        false => Err(said(&ended.stderr)),
    }
}
