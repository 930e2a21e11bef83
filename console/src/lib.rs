//! The console: a page that shows a cluster while things happen to it, lets people cause them, and explains them.
//!
//! Whoever runs a cluster gives it a view of the cluster that is always new ([`view`]) and a way to act on it; the
//! console tells the story of each failover ([`story`]), reads what members count ([`figures`]), says how far back one can go ([`past`]), speaks SQL for the
//! page's lessons ([`sessions`]), follows single writes ([`writes`]) and serves all that as one JSON interface, and the page on top of it ([`server`];
//! `docs/console.md`).

#![allow(missing_docs, reason = "comments say what names and types do not")]

mod conflicts;
mod figures;
pub mod past;
mod server;
mod sessions;
pub mod story;
pub mod view;
mod writes;

use std::future::Future;
use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::{self, Instant};

use axum::Router;
use conflicts::Conflicts;
use crds::node_api::basic_authorization;
use figures::Figures;
use past::Past;
pub use sessions::Login;
use story::{Narrator, Story};
use view::{Action, Cluster, State};

/// How often figures are read while somebody looks.
const FIGURES_EVERY: Duration = Duration::from_secs(1);
/// For how long a new writer is asked whether it has written yet. The pauses grow with the time that has gone by.
const FIRST_WRITE_WITHIN: Duration = Duration::from_secs(30);
const PAUSES: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(250)];

/// What comes of an action: a sentence either way.
pub type Outcome = Pin<Box<dyn Future<Output = Result<String, String>> + Send>>;

/// What a console shows, and whom it belongs to.
#[derive(Clone)]
pub struct Console {
    /// The cluster, always as it is now. The console ends with its sender.
    pub cluster: watch::Receiver<Arc<Cluster>>,
    /// Acts on the cluster; absent where the console only shows.
    pub act: Option<Arc<dyn Fn(Action) -> Outcome + Send + Sync>>,
    /// How far back the cluster can go; absent where it cannot.
    pub past: Option<past::Look>,
    /// Who may log in, and how the page's lessons do. The password may change while the console runs.
    pub login: watch::Receiver<Login>,
    /// Whoever has it need not log in: it is in the address that is printed.
    pub key: String,
    /// Name of the cookie that keeps it. No other console of this host may have it: browsers send cookies to every port.
    pub cookie: String,
    /// Where the page is, with a slash at its end.
    pub path: String,
}

/// Serves a console on a thread of its own until the cluster's sender is dropped.
pub fn start(listener: TcpListener, console: Console) -> std::io::Result<JoinHandle<()>> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name("console".into()).spawn(move || runtime.block_on(run(listener, console)))
}

async fn run(listener: TcpListener, console: Console) {
    let (router, life) = open(console);
    let served = async { axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await };
    tokio::select! {
        () = life => {}
        Err(error) = served => {
            tracing::error!(%error, "the console has ended");
        }
    }
}

/// A console as part of a server: its routes, and what has to run beside them. That ends with the cluster's sender.
pub fn open(console: Console) -> (Router, impl Future<Output = ()> + Send + 'static) {
    let (story_in, story) = watch::channel(Story::default());
    let (figures_in, figures) = watch::channel(Figures::default());
    let (conflicts_in, conflicts) = watch::channel(Conflicts::default());
    let (past_in, past) = watch::channel(Past::default());
    let remembered = remember(console.past.clone(), past_in);
    let narrated = narrate(console.cluster.clone(), story_in);
    let counted = count(console.cluster.clone(), console.login.clone(), figures_in, conflicts_in);
    let life = async {
        tokio::select! {
            () = narrated => {}
            () = counted => {}
            () = remembered => {}
        }
    };
    (server::router(console, server::News { story, figures, conflicts, past }), life)
}

fn now() -> f64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs_f64() * 1000.0
}

/// Tells the story until the cluster's sender is dropped.
async fn narrate(mut cluster: watch::Receiver<Arc<Cluster>>, story: watch::Sender<Story>) {
    let mut narrator = Narrator::default();
    // What instances had committed before a new writer wrote.
    let mut before = Figures::default();
    loop {
        let seen = cluster.borrow_and_update().clone();
        if narrator.see(now(), &seen) {
            let failing = narrator.story().failovers.back().is_some_and(|failover| failover.to.is_none());
            story.send_replace(narrator.story().clone());
            if failing {
                before = figures::read(now(), &seen).await;
            }
        }
        if let Some(writer) = narrator.waits_for_a_write_of().map(str::to_owned) {
            let known =
                before.of.get(&writer).and_then(|figures| figures.get("commits")).copied().unwrap_or(0.0);
            if first_write(&seen, &writer, known, &mut cluster).await {
                narrator.written(now());
                story.send_replace(narrator.story().clone());
            }
        }
        if cluster.has_changed().is_ok_and(|changed| !changed) && cluster.changed().await.is_err()
            || cluster.has_changed().is_err()
        {
            return;
        }
    }
}

/// Whether the writer commits something before anything else happens to the cluster.
async fn first_write(
    seen: &Cluster,
    writer: &str,
    before: f64,
    cluster: &mut watch::Receiver<Arc<Cluster>>,
) -> bool {
    let Some(address) =
        seen.member(writer).filter(|member| member.state == State::Ready).map(|member| member.http)
    else {
        return false;
    };
    let begun = Instant::now();
    while begun.elapsed() < FIRST_WRITE_WITHIN && cluster.has_changed().is_ok_and(|changed| !changed) {
        let figures = figures::of_member(address).await;
        if figures.and_then(|figures| figures.get("commits").copied()).is_some_and(|commits| commits > before)
        {
            return true;
        }
        time::sleep((begun.elapsed() / 20).clamp(PAUSES[0], PAUSES[1])).await;
    }
    false
}

/// Looks at the past while somebody else does.
async fn remember(look: Option<past::Look>, past: watch::Sender<Past>) {
    let Some(look) = look else { return std::future::pending().await };
    let mut ticks = time::interval(FIGURES_EVERY);
    ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // One receiver is the server's own.
        if past.receiver_count() > 1
            && let Some(now) = look().await
        {
            past.send_replace(now);
        }
    }
}

/// Reads figures while somebody looks, until the cluster's sender is dropped.
async fn count(
    cluster: watch::Receiver<Arc<Cluster>>,
    login: watch::Receiver<Login>,
    figures: watch::Sender<Figures>,
    conflicts: watch::Sender<Conflicts>,
) {
    let mut seen_conflicts = Conflicts::default();
    let mut ticks = time::interval(FIGURES_EVERY);
    ticks.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    while cluster.has_changed().is_ok() {
        ticks.tick().await;
        // One receiver is the server's own.
        if figures.receiver_count() > 1 {
            let seen = cluster.borrow().clone();
            figures.send_replace(figures::read(now(), &seen).await);
            let Login { user, password, .. } = login.borrow().clone();
            if seen_conflicts.look(&seen, &basic_authorization(user.as_bytes(), password.as_bytes())).await {
                conflicts.send_replace(seen_conflicts.clone());
            }
        }
    }
}
