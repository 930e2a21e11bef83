//! `up --aws PORT`: the API of Amazon RDS (`node_aws`) on playgrounds.
//!
//! This process runs no cluster. Each has a supervisor of its own, as with plain `up`, and is changed by the same orders
//! ([`keeper`]); the first one has the data directory itself, so that `status`, `kill` and the other commands find it, and the
//! others have directories in it ([`clusters`]).

mod clusters;
mod keeper;
mod platform;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use node_aws::Service;
use node_aws::store::FileShelf;
use tokio::net::UnixStream;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use crate::Error;
use crate::args::UpArgs;
use crate::commands::{say, start_in_background, system};
use crate::container::Check;
use crate::control::{self, Answer, Asker, ControlError, Order};
use crate::layout::{Layout, LayoutError};
use crate::ports;

use self::clusters::{Clusters, News};

/// What the API remembers.
const STORE: &str = "rds.json";
/// How long all clusters may take to end.
const PATIENCE_END: Duration = Duration::from_secs(90);
/// Pause between two looks at whether the background process listens yet.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Runs the API, or has a process in the background do so.
pub(crate) fn up(args: &UpArgs, port: u16, layout: &Layout, check: Check) -> Result<(), Error> {
    let own = layout.aws();
    let held = own.prepare()?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener = match TcpListener::bind(address) {
        Ok(listener) => listener,
        Err(error) => {
            if !own.root().join(STORE).exists() {
                own.remove(held)?;
            }
            return Err(Error::Refused(format!(
                "the API cannot listen at {address}, as --aws says: {error}"
            )));
        }
    };
    if args.detach && !args.supervise {
        drop((held, listener));
        return detach(args, &own);
    }
    let address = listener.local_addr().map_err(system("listen for AWS's clients"))?;
    let (news, incoming) = mpsc::channel();
    let clusters = Arc::new(Clusters::open(args, layout.clone(), check, news.clone())?);
    let (service, followed) = service(&clusters, &own, incoming)?;
    if let Err(error) = clusters.begin(args) {
        clusters.end();
        return Err(error);
    }
    let text = announcement(address);
    if !args.supervise {
        say(&text);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(system("start the runtime"))?;
    let asker = runtime.block_on(async {
        tokio::select! {
            served = node_aws::serve(listener, service) => served.map(|()| None),
            ended = until_told(&own, &text) => ended,
        }
    });
    clusters.end();
    let _ = news.send(News::End);
    let _ = followed.join();
    let asker = asker.map_err(system("serve AWS's clients"))?;
    if let Some(asker) = asker {
        runtime.block_on(Asker::Command(asker).answer(Answer::Done("all clusters have ended".into())));
    }
    let _ = std::fs::remove_file(own.control_socket());
    drop(held);
    Ok(())
}

/// The API on these clusters, and the thread that follows them.
fn service(
    clusters: &Arc<Clusters>,
    own: &Layout,
    news: mpsc::Receiver<News>,
) -> Result<(Arc<Service>, JoinHandle<()>), Error> {
    let file = own.root().join(STORE);
    let service = Service::open(clusters.clone(), FileShelf(file.clone()), None);
    let service = service.map_err(LayoutError::io("read", &file))?;
    let service = Arc::new(service);
    let follower = service.clone();
    let followed = std::thread::Builder::new().name("aws-events".into()).spawn(move || {
        for news in news {
            match news {
                News::Changed => follower.look(),
                News::Started(cluster) => follower.started(&cluster),
                News::End => return,
            }
        }
    });
    Ok((service, followed.map_err(system("start a thread"))?))
}

/// Serves the API for the cluster of this directory, which this process runs, until the sender of `life` is dropped.
pub(crate) fn beside(
    layout: &Layout,
    cluster: &str,
    address: SocketAddr,
    check: Check,
    life: oneshot::Receiver<()>,
) -> Result<JoinHandle<()>, Error> {
    let own = layout.aws();
    let held = own.prepare()?;
    let listener = ports::listen(address)?;
    let (news, incoming) = mpsc::channel();
    let clusters = Arc::new(Clusters::adopt(layout.clone(), cluster, check, news.clone())?);
    let (service, followed) = service(&clusters, &own, incoming)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(system("start the runtime"))?;
    let serving = std::thread::Builder::new().name("aws".into()).spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                Err(error) = node_aws::serve(listener, service) => tracing::error!(%error, "the API of Amazon RDS has ended"),
                _ = life => {}
            }
        });
        let _ = news.send(News::End);
        let _ = followed.join();
        drop(held);
    });
    serving.map_err(system("start a thread"))
}

fn announcement(address: SocketAddr) -> String {
    format!(
        "The API of Amazon RDS is at http://{address}. For clients in this shell:\n\n\
         export AWS_ENDPOINT_URL=http://{address} AWS_REGION=eu-west-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test\n\n\
         Then: aws rds describe-db-clusters"
    )
}

/// Waits for a signal, or for `down`, whose connection it gives back.
async fn until_told(own: &Layout, ready: &str) -> std::io::Result<Option<UnixStream>> {
    let listener = control::listen(&own.control_socket())?;
    let (mut interrupted, mut told) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    loop {
        tokio::select! {
            _ = interrupted.recv() => return Ok(None),
            _ = told.recv() => return Ok(None),
            accepted = listener.accept() => {
                let mut stream = accepted?.0;
                match control::read_order(&mut stream).await {
                    Ok(Order::Down) => return Ok(Some(stream)),
                    Ok(Order::Ready) => Asker::Command(stream).answer(Answer::Done(ready.to_owned())).await,
                    Ok(_) | Err(_) => {
                        let text = "this serves AWS's clients: name the directory of a cluster";
                        Asker::Command(stream).answer(Answer::Refused(text.into())).await;
                    }
                }
            }
        }
    }
}

fn detach(args: &UpArgs, own: &Layout) -> Result<(), Error> {
    let patience = Duration::from_secs(args.wait);
    let started = Instant::now();
    let mut process = start_in_background(own, &[])?;
    while started.elapsed() < patience {
        match control::ask(&own.control_socket(), &Order::Ready, patience) {
            Ok(Answer::Done(text)) => {
                say(&text);
                return Ok(());
            }
            Ok(Answer::Status(_) | Answer::Refused(_)) => break,
            Err(ControlError::NotRunning { .. } | ControlError::Broken { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Ok(Some(status)) = process.try_wait() {
            let log = own.log_tail("playground", 5).join("\n");
            return Err(Error::Background { how: status.to_string(), log });
        }
        std::thread::park_timeout(LOOK_AGAIN);
    }
    let log = own.log_tail("playground", 5).join("\n");
    Err(Error::Background { how: "it does not answer".into(), log })
}

/// Ends what serves AWS's clients of this directory, and all clusters with it. False if there is none.
pub(crate) fn down(layout: &Layout, keep_data: bool) -> Result<bool, Error> {
    let own = layout.aws();
    if !own.root().exists() {
        return Ok(false);
    }
    let held = match control::ask(&own.control_socket(), &Order::Down, PATIENCE_END) {
        Ok(_) => own.hold_after_its_end()?,
        Err(ControlError::NotRunning { .. }) => match own.hold() {
            // It is beside a cluster, and ends with that.
            Err(LayoutError::Running { .. }) => return Ok(false),
            held => held?,
        },
        Err(error) => return Err(error.into()),
    };
    if keep_data {
        let (dir, up) = (layout.root().display(), layout.hint("up --aws PORT"));
        say(&format!("Down. All data stays in {dir}; {up} goes on with it."));
        return Ok(true);
    }
    for home in clusters::homes(layout) {
        let held = home.hold_after_its_end()?;
        home.remove(held)?;
    }
    let removed = [own.root().to_path_buf(), layout.clusters_dir()];
    drop(held);
    for path in removed.iter().filter(|path| path.exists()) {
        std::fs::remove_dir_all(path).map_err(LayoutError::io("remove", path))?;
    }
    // Fails if something else is in there, such as snapshots.
    let _ = std::fs::remove_dir(layout.root());
    say(&format!("Down. All data is removed from {}.", layout.root().display()));
    Ok(true)
}
