//! What each command line does.

use std::ffi::OsStr;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crds::node_api::Role;

use crate::Error;
use crate::args::{Output, UpArgs};
use crate::control::{self, Answer, ControlError, Order, Verb};
use crate::layout::{Layout, LayoutError, hint};
use crate::manifest;
use crate::process;
use crate::snapshots::{self, Shelf};
use crate::start::Taken;
use crate::status::Report;

/// How long an order that only asks or signals may take.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long `stop` and `down` may take: the processes' own time to end in order, and some more.
const PATIENCE_END: Duration = Duration::from_secs(60);
/// Pause between two looks at whether the background process listens yet.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// Name of the background process's log.
const SUPERVISOR: &str = "playground";
/// The database user that is made, as in the Secret of a cluster in Kubernetes.
pub(crate) const USER: &str = "admin";

/// For `map_err`: the system refuses something.
pub(crate) fn system(action: &'static str) -> impl FnOnce(std::io::Error) -> Error {
    move |source| Error::System { action, source }
}

pub(crate) fn up(args: &UpArgs, layout: Layout) -> Result<(), Error> {
    if args.supervise {
        process::leave_the_terminal();
    }
    // The file may be a pipe, which can be read only once.
    let file = args.accepted_manifest.as_ref().or(args.file.as_ref());
    let (manifest, origin) = match (file, &args.seed) {
        (None, Some(seed)) => manifest::of_snapshot(seed, &snapshots::look(seed)?)?,
        (file, _) => manifest::read(file.map(PathBuf::as_path), layout.record()?.as_ref())?,
    };
    if args.accepted_manifest.is_some() {
        // `down` removes the file if this fails.
        let _ = std::fs::remove_file(layout.accepted_manifest());
    }
    let wanted = manifest::accept(manifest, origin)?;
    let last = layout.record()?.and_then(|last| last.user);
    let user = args.user.clone().or(last).unwrap_or_else(|| USER.to_owned());
    let name = wanted.cluster.name.clone();
    let text = serde_json::to_string(&wanted.manifest).expect("plain data becomes JSON");
    let taken = Taken::take(args, &layout, wanted)?;
    if args.detach && !args.supervise {
        // Refusals have come from here, before anything runs in the background.
        let accepted = layout.accepted_manifest();
        std::fs::write(&accepted, text).map_err(LayoutError::io("write", &accepted))?;
        drop(taken);
        return detach(args, name.as_str(), &layout);
    }
    let ready = taken.make_ready(args.clone(), layout, &user)?;
    let endpoints = ready.doors().open()?;
    ready.run()?;
    // The routes' sender is gone with the supervisor, which ends the endpoints.
    let _ = endpoints.join();
    Ok(())
}

/// Starts the supervisor in the background and waits until the cluster is ready.
fn detach(args: &UpArgs, cluster: &str, layout: &Layout) -> Result<(), Error> {
    let started = std::time::Instant::now();
    let patience = Duration::from_secs(args.wait);
    let accepted = layout.accepted_manifest();
    let mut supervisor =
        start_in_background(layout, &["--accepted-manifest".as_ref(), accepted.as_os_str()])?;
    let socket = layout.control_socket();
    loop {
        match control::ask(&socket, &Order::Ready, patience.saturating_sub(started.elapsed()).max(LOOK_AGAIN))
        {
            Ok(Answer::Status(report)) => {
                announce(&report, layout.root(), started.elapsed());
                return Ok(());
            }
            Ok(Answer::Done(text) | Answer::Refused(text)) => return Err(Error::Refused(text)),
            // It does not listen yet, or has not answered in time.
            Err(ControlError::NotRunning { .. } | ControlError::Broken { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Ok(Some(status)) = supervisor.try_wait() {
            let log = layout.log_tail(SUPERVISOR, 5).join("\n");
            return Err(Error::Background { how: status.to_string(), log });
        }
        if started.elapsed() >= patience {
            return Err(not_ready(cluster, layout, patience));
        }
        std::thread::park_timeout(LOOK_AGAIN);
    }
}

pub(crate) fn start_in_background(layout: &Layout, more: &[&OsStr]) -> Result<Child, Error> {
    let failed = || system("start the background process");
    let log = layout.open_log(SUPERVISOR)?;
    let mut command = Command::new(process::own_program().map_err(failed())?);
    // The same command line again, with what it says about logs.
    command.args(std::env::args_os().skip(1)).arg("--supervise").args(more);
    command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed())?).stderr(log);
    command.spawn().map_err(failed())
}

fn not_ready(cluster: &str, layout: &Layout, patience: Duration) -> Error {
    let missing = match control::ask(&layout.control_socket(), &Order::Status, PATIENCE) {
        Ok(Answer::Status(report)) => report.unready(),
        Ok(Answer::Done(_) | Answer::Refused(_)) | Err(_) => Vec::new(),
    };
    let lines = missing.iter().map(|(name, state)| {
        let said = layout.log_tail(name, 1).join("");
        format!("  {name} is {state:?}: {said}")
    });
    Error::NotReady {
        cluster: cluster.to_owned(),
        seconds: patience.as_secs(),
        missing: lines.collect::<Vec<_>>().join("\n"),
        data_dir: layout.root().to_owned(),
    }
}

/// Prints the endpoints of a cluster that has become ready.
pub(crate) fn announce(report: &Report, data_dir: &Path, took: Duration) {
    let endpoints = report.endpoints();
    let writer = report.instances.iter().find(|instance| instance.role == Role::Writer);
    let writer = writer.map_or("NAME", |instance| instance.name.as_str());
    say(&format!("Ready after {:.1} s.\n\n{endpoints}", took.as_secs_f64()));
    if let Some(names) = report.names() {
        say(&names);
    }
    if let Some(console) = &report.console {
        say(&format!("See it, break it, learn from it: {console}"));
    }
    say(&format!("Data, logs and the password are in {}.", data_dir.display()));
    let authority = data_dir.join("tls/ca.crt");
    say(&format!("TLS: --ssl-mode=VERIFY_IDENTITY --ssl-ca={}", authority.display()));
    for (purpose, words) in [
        ("Break something:", format!("kill {writer}")),
        ("Start it again:", format!("start {writer}")),
        ("Show the cluster:", "status".to_owned()),
        ("Stop, keep data:", "down --keep-data".to_owned()),
        ("Stop, delete data:", "down".to_owned()),
    ] {
        say(&format!("{purpose:<19}{}", hint(data_dir, &words).trim_matches('`')));
    }
}

/// Prints a line. Whoever closes the pipe early, as `head` does, has read what it wanted.
pub(crate) fn say(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

pub(crate) fn status(layout: &Layout, output: Output) -> Result<(), Error> {
    if let Answer::Status(report) = order(layout, &Order::Status)? {
        match output {
            Output::Table => say(report.table().trim_end()),
            Output::Json => say(&serde_json::to_string(&report).expect("plain values serialise")),
        }
    }
    Ok(())
}

/// Gives an order that is answered by a sentence, and prints that.
pub(crate) fn tell(layout: &Layout, what: &Order) -> Result<(), Error> {
    if let Answer::Done(text) = order(layout, what)? {
        say(&text);
    }
    Ok(())
}

/// Asks a user at a terminal before `down` deletes rows. A script, whose input or output is redirected, is not asked.
pub(crate) fn confirm_deletion(layout: &Layout) -> Result<(), Error> {
    let has_data = layout.root().join("storage").exists() || layout.aws().root().exists();
    if !has_data || !std::io::stdin().is_terminal() || !std::io::stdout().is_terminal() {
        return Ok(());
    }
    let (mut output, mut answer) = (std::io::stdout(), String::new());
    write!(output, "Delete all databases in {}? This cannot be undone. [y/N] ", layout.root().display())
        .and_then(|()| output.flush())
        .and_then(|()| std::io::stdin().read_line(&mut answer))
        .map_err(system("ask for confirmation"))?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Error::Refused(format!(
            "nothing was stopped or deleted; to stop the cluster and keep its data, run {}",
            layout.hint("down --keep-data")
        ))),
    }
}

pub(crate) fn down(layout: &Layout, keep_data: bool) -> Result<(), Error> {
    match order(layout, &Order::Down) {
        // Where nothing runs, what is on the disk can be removed all the same.
        Ok(_) | Err(Error::Control(ControlError::NotRunning { .. })) => {}
        Err(Error::Layout(LayoutError::Absent { .. })) if layout.is_unstarted() => {}
        Err(error) => return Err(error),
    }
    let held = layout.hold_after_its_end()?;
    if keep_data {
        say(&format!(
            "Down. Its data stays in {}; {} goes on with it.",
            layout.root().display(),
            layout.hint("up")
        ));
        return Ok(());
    }
    layout.remove(held)?;
    say(&format!("Down. Its data is removed from {}.", layout.root().display()));
    if Shelf::of(layout).all().is_ok_and(|all| !all.is_empty()) {
        say(&format!("Its snapshots stay: see {}.", layout.hint("snapshots")));
    }
    Ok(())
}

pub(crate) fn order(layout: &Layout, order: &Order) -> Result<Answer, Error> {
    let record = layout.record()?.ok_or_else(|| LayoutError::Absent { path: layout.root().to_path_buf() })?;
    let patience = match order {
        Order::Down | Order::Process(Verb::Stop, _) => PATIENCE_END,
        Order::Snapshot { .. } | Order::Restore { .. } => control::SNAPSHOT_TIMEOUT,
        _ => PATIENCE,
    };
    match control::ask(&layout.socket_of(&record), order, patience)? {
        Answer::Refused(text) => Err(Error::Refused(text)),
        answer => Ok(answer),
    }
}
