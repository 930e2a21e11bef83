//! All clusters of a data directory, as the API of Amazon RDS wants them run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

use crds::cluster::Mode;
use crds::manifest::AuroraClusterManifest;
use node_aws::platform::{Done, NewCluster, State};

use super::keeper::{Job, Keeper, Prepare};
use crate::Error;
use crate::args::UpArgs;
use crate::commands::system;
use crate::container::Check;
use crate::control::Order;
use crate::layout::Layout;
use crate::manifest;
use crate::snapshots::Shelf;

/// What those hear who follow the clusters.
pub(super) enum News {
    Changed,
    /// This one takes orders now, and knows none of those from before.
    Started(String),
    End,
}

pub(super) struct Clusters {
    pub(super) root: Layout,
    pub(super) own: Layout,
    pub(super) check: Check,
    /// One cluster, which somebody else runs for clients on other machines.
    pub(super) adopted: bool,
    news: mpsc::Sender<News>,
    /// Arguments of `up` that all clusters get.
    arguments: Vec<String>,
    all: Arc<Mutex<BTreeMap<String, Keeper>>>,
}

/// Where there are clusters, or have been.
fn places(root: &Layout) -> impl Iterator<Item = Layout> {
    let entries = std::fs::read_dir(root.clusters_dir()).into_iter().flatten().flatten();
    let others = entries
        .filter(|entry| entry.path().is_dir())
        .filter_map(|entry| Layout::of(Some(&entry.path())).ok());
    std::iter::once(root.clone()).chain(others)
}

/// Where there are clusters.
pub(super) fn homes(root: &Layout) -> Vec<Layout> {
    places(root).filter(|home| matches!(home.record(), Ok(Some(_)))).collect()
}

impl Clusters {
    /// Knows of every cluster that is there; none runs yet.
    pub(super) fn open(
        args: &UpArgs,
        root: Layout,
        check: Check,
        news: mpsc::Sender<News>,
    ) -> Result<Clusters, Error> {
        let mut arguments = vec!["--iam".to_owned(), "--wait".to_owned(), args.wait.to_string()];
        match &args.domain {
            Some(domain) => arguments.extend(["--domain".to_owned(), domain.as_str().to_owned()]),
            None => arguments.push("--one-port".to_owned()),
        }
        arguments.extend(
            args.cache_bytes.iter().flat_map(|bytes| ["--cache-bytes".to_owned(), bytes.to_string()]),
        );
        arguments.extend(args.port.iter().flat_map(|port| ["--port".to_owned(), port.to_string()]));
        let own = root.aws();
        let clusters = Clusters { adopted: false, own, check, news, arguments, all: Arc::default(), root };
        for home in homes(&clusters.root) {
            let record = home.record()?.expect("homes have one");
            let keeper = clusters.keep(record.cluster, home, State::Stopped)?;
            clusters.all().insert(keeper.name.clone(), keeper);
        }
        Ok(clusters)
    }

    /// The one cluster of a directory, which runs already or soon.
    pub(super) fn adopt(
        root: Layout,
        cluster: &str,
        check: Check,
        news: mpsc::Sender<News>,
    ) -> Result<Clusters, Error> {
        let (own, arguments, all) = (root.aws(), Vec::new(), Arc::default());
        let clusters = Clusters { adopted: true, own, check, news, arguments, all, root };
        let keeper = clusters.keep(cluster.to_owned(), clusters.root.clone(), State::Starting)?;
        keeper.later(Job::Adopt);
        clusters.all().insert(cluster.to_owned(), keeper);
        Ok(clusters)
    }

    /// Refuses what can be done only where this process runs the clusters.
    pub(super) fn own_only(&self, instead: &str) -> Done {
        if self.adopted { Err(format!("not in a container: {instead}")) } else { Ok(()) }
    }

    pub(super) fn keep(&self, name: String, home: Layout, state: State) -> Result<Keeper, Error> {
        Keeper::new(name, home, state, self.news.clone()).map_err(system("start a thread"))
    }

    pub(super) fn all(&self) -> MutexGuard<'_, BTreeMap<String, Keeper>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn keeper(&self, cluster: &str) -> Result<Keeper, String> {
        self.all().get(cluster).cloned().ok_or_else(|| format!("there is no cluster {cluster}"))
    }

    /// All keepers, for whoever removes one later.
    pub(super) fn keepers(&self) -> Arc<Mutex<BTreeMap<String, Keeper>>> {
        self.all.clone()
    }

    /// Starts the cluster of the manifest, and those that ran before, and waits until they are ready.
    pub(super) fn begin(&self, args: &UpArgs) -> Result<(), Error> {
        let mut named = None;
        if let Some(file) = &args.file {
            let (manifest, origin) = manifest::read(Some(file), None)?;
            let name = manifest::accept(manifest, origin)?.cluster.name.as_str().to_owned();
            if !self.all().contains_key(&name) {
                let keeper = self.keep(name.clone(), self.free_home(&name), State::Creating)?;
                self.all().insert(name.clone(), keeper);
            }
            named = Some((name, vec!["--file".to_owned(), file.display().to_string()]));
        }
        let (done, started) = mpsc::channel();
        let names: Vec<String> = self.all().keys().cloned().collect();
        for name in names {
            let asked = named.as_ref().filter(|(asked, _)| *asked == name);
            if asked.is_some() || !self.stopped_file(&name).exists() {
                let keeper = self.keeper(&name).map_err(Error::Refused)?;
                // The directory may be a new one.
                drop(keeper.layout.prepare()?);
                let arguments = asked.map(|(_, arguments)| arguments.clone()).unwrap_or_default();
                self.run(&name, arguments, Box::new(|| Ok(()))).map_err(Error::Refused)?;
                keeper.later(Job::Order(Order::Ready));
                keeper.later(Job::Pass(done.clone()));
            }
        }
        drop(done);
        for () in started {}
        let failed =
            |name: &String| self.keeper(name).is_ok_and(|keeper| keeper.known().state == State::Failed);
        match named.filter(|(name, _)| failed(name)) {
            Some((name, _)) => Err(Error::Refused(format!("the cluster {name} did not start"))),
            None => Ok(()),
        }
    }

    /// There while a cluster is stopped by its owner: it does not start by itself.
    pub(super) fn stopped_file(&self, cluster: &str) -> PathBuf {
        self.own.root().join(format!("{cluster}.stopped"))
    }

    /// Has a cluster start with these arguments of `up`, once something else is done.
    pub(super) fn run(&self, cluster: &str, more: Vec<String>, first: Prepare) -> Done {
        let keeper = self.keeper(cluster)?;
        let mut known = keeper.known();
        if known.state != State::Creating {
            known.state = State::Starting;
        }
        drop(known);
        keeper.later(Job::Start([self.arguments.clone(), more].concat(), first));
        Ok(())
    }

    /// Ends all clusters and waits until they have.
    pub(super) fn end(&self) {
        let (done, ended) = mpsc::channel();
        for keeper in self.all().values() {
            keeper.later(Job::End(done.clone()));
        }
        drop(done);
        // Each has its own copy of the sender, and drops it at its end.
        for () in ended {}
    }

    /// Where a new cluster will be: in the data directory itself if there is none.
    pub(super) fn free_home(&self, name: &str) -> Layout {
        let taken = self.all().values().any(|keeper| keeper.layout.root() == self.root.root());
        match taken {
            false => self.root.clone(),
            true => Layout::of(Some(&self.root.clusters_dir().join(name))).expect("it is absolute"),
        }
    }

    /// The manifest of a cluster that a client wants.
    pub(super) fn manifest(new: &NewCluster) -> Result<AuroraClusterManifest, String> {
        let (mut manifest, _) = manifest::read(None, None).map_err(|error| error.to_string())?;
        manifest.metadata.name.clone_from(&new.name);
        let spec = &mut manifest.spec;
        spec.mode = if new.multi_master { Mode::MultiMaster } else { Mode::SingleMaster };
        spec.promotion_tiers.clear();
        spec.instances = 1;
        if let Some(database) = &new.database {
            spec.database.clone_from(database);
        }
        spec.parameters = manifest::as_written(&new.parameters);
        spec.backtrack_window = new.window();
        let accepted = manifest::accept(manifest.clone(), PathBuf::from("the request"));
        accepted.map(|_| manifest).map_err(|error| error.to_string())
    }

    /// Where a snapshot is, even a damaged one.
    pub(super) fn shelf_of(&self, snapshot: &str) -> Option<Shelf> {
        let mut all = self.shelves().into_iter();
        all.find(|shelf| shelf.names().is_ok_and(|names| names.iter().any(|name| name == snapshot)))
    }

    /// Snapshots outlive their clusters.
    pub(super) fn shelves(&self) -> Vec<Shelf> {
        places(&self.root).map(|home| Shelf::of(&home)).collect()
    }
}
