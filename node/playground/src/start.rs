//! From a manifest to a running cluster: what `up` and a container have in common.

use std::net::{IpAddr, SocketAddr};
use std::thread::JoinHandle;
use std::time::Duration;

use crds::names::Component;
use crds::tls::BetweenNodes;
use tokio::sync::watch;

use crate::Error;
use crate::args::UpArgs;
use crate::clusters;
use crate::commands::{USER, system};
use crate::customs::Customs;
use crate::endpoints::{self, Endpoint};
use crate::layout::{self, Held, Layout, LayoutError, Record};
use crate::links::Network;
use crate::manifest::{self, Wanted};
use crate::ports::{self, Block, PortsError};
use crate::process;
use crate::roster::{self, Named};
use crate::routes::Routes;
use crate::screen::Place;
use crate::setup::{self, Chosen, Setup};
use crate::snapshots::Shelf;
use crate::status::Credentials;
use crate::store;
use crate::supervisor;

/// How long processes have to end in order before they are killed.
const ORDERLY_END: Duration = Duration::from_secs(15);

/// What a cluster takes before anything of it runs: refusals come from here.
pub(crate) struct Taken {
    wanted: Wanted,
    last: Option<Record>,
    held: Held,
    block: Block,
    chosen: Chosen,
    console: std::net::TcpListener,
    /// It begins, or has begun, from a snapshot.
    seeded: bool,
    archive_port: Option<u16>,
}

/// A cluster whose processes can be started.
pub(crate) struct Ready {
    setup: Setup,
    routes: watch::Receiver<Routes>,
    threads: Vec<JoinHandle<()>>,
    /// The directory is this process's until the end.
    _held: Held,
}

impl Taken {
    pub(crate) fn take(args: &UpArgs, layout: &Layout, mut wanted: Wanted) -> Result<Taken, Error> {
        let held = layout.prepare()?;
        let last = layout.record()?;
        if let Some(last) = &last {
            manifest::check_change(&wanted, layout, last)?;
        }
        let begins = args.seed.is_some() || args.store.from_store;
        let seeded = last.as_ref().map_or(begins, |last| last.seeded);
        if seeded {
            // What the cluster before it does at its times is not to be done twice.
            let parameters = &mut wanted.cluster.parameters;
            parameters.entry("event_scheduler".to_owned()).or_insert_with(|| "OFF".to_owned());
        }
        // Without randomness the search simply starts at the beginning.
        let random = getrandom::u32().unwrap_or(0);
        let mut block = Block::take(last.as_ref().and_then(|last| last.block), random)?;
        let changed = last.as_ref().filter(|_| args.file.is_none()).and_then(|last| last.roster.clone());
        let instances = match changed {
            Some(instances) => instances,
            None if args.no_instances => Vec::new(),
            None => roster::counted(&wanted.cluster),
        };
        let chosen = setup::choose(&wanted.cluster, instances, args, &mut block)?;
        let console = SocketAddr::new(args.ip(), args.console.map_or_else(|| block.next(), Ok)?);
        let console = ports::listen(console)?;
        let archive_port = wanted.cluster.window().is_some().then(|| block.next()).transpose()?;
        if begins && !args.supervise {
            if last.is_some() {
                return Err(LayoutError::Used { path: layout.root().to_path_buf() }.into());
            }
            match &args.seed {
                Some(seed) => clusters::begin_from(seed, args.trusted, layout, &wanted.cluster)?,
                None => store::begin(&args.store, layout, &wanted.cluster)?,
            }
        } else if !begins && last.is_none() && !layout.has_volume()? {
            layout.discard_seeds()?;
        }
        Ok(Taken { wanted, last, held, block, chosen, console, seeded, archive_port })
    }

    /// Writes down what the processes read, and what the next run is to know.
    pub(crate) fn make_ready(self, args: UpArgs, layout: Layout, user: &str) -> Result<Ready, Error> {
        let Taken {
            wanted: Wanted { manifest, cluster, .. },
            last,
            held,
            block,
            chosen: Chosen { endpoints, places, members },
            console,
            seeded,
            archive_port,
        } = self;
        let (user, password, database) = (user.to_owned(), layout.password()?, cluster.database.clone());
        let domain = args.domain.as_ref().map(|domain| domain.as_str().to_owned());
        let mut names =
            args.domain.as_ref().map(|domain| domain.certified(&cluster.name)).unwrap_or_default();
        names.extend(
            args.bind.filter(|ip| !ip.is_unspecified() && !ip.is_loopback()).as_ref().map(IpAddr::to_string),
        );
        let instances = members.iter().filter(|member| member.part == Component::Instance);
        let changed = args.file.is_none() && last.as_ref().is_some_and(|last| last.roster.is_some());
        let same_names = last.is_some_and(|last| last.domain == domain && last.bind == args.bind);
        layout.certificates(cluster.name.as_str(), names, same_names)?;
        if cluster.between_nodes.is_some_and(|mode| mode != BetweenNodes::Disabled) {
            layout.peer_certificates(cluster.name.as_str())?;
        }
        Shelf::of(&layout).tidy();
        let text = serde_json::to_string(&manifest).expect("plain data becomes JSON");
        layout.write_record(&Record {
            cluster: manifest.metadata.name,
            spec: manifest.spec,
            domain,
            roster: (changed || args.no_instances).then(|| instances.map(Named::of).collect()),
            user: Some(user.clone()).filter(|user| user != USER),
            bind: args.bind,
            seeded,
            block: Some(block.first()),
            control: layout.control_socket(),
        })?;
        let mut threads = Vec::new();
        let mut network = None;
        if args.cuttable {
            let (links, thread) = Network::start(&members).map_err(system("listen between the members"))?;
            network = Some(links);
            threads.push(thread);
        }
        let (sender, routes) = watch::channel(Routes::default());
        let setup = Setup {
            at_restart: <_>::default(),
            console: Place { listener: console, key: layout::random_password()?, read_only: args.read_only },
            args,
            layout,
            cluster,
            manifest: text,
            credentials: Credentials { user, password, database },
            program: process::own_program().map_err(system("find the program that runs"))?,
            endpoints,
            places,
            members,
            seeded,
            customs: Customs::default(),
            block,
            archive_port,
            network,
            routes: sender,
            orderly_end: ORDERLY_END,
        };
        Ok(Ready { setup, routes, threads, _held: held })
    }
}

/// Where clients will be served: nobody listens there yet.
pub(crate) struct Doors {
    doors: Vec<(SocketAddr, Endpoint)>,
    routes: watch::Receiver<Routes>,
}

impl Doors {
    /// Whether the cluster has ended.
    pub(crate) fn closed(&self) -> bool {
        self.routes.has_changed().is_err()
    }

    pub(crate) fn open(self) -> Result<JoinHandle<()>, Error> {
        let listen = |(address, endpoint)| Ok((ports::listen(address)?, endpoint));
        let listeners = self.doors.into_iter().map(listen).collect::<Result<_, PortsError>>()?;
        endpoints::start(listeners, &self.routes).map_err(system("start the endpoints"))
    }
}

impl Ready {
    pub(crate) fn doors(&self) -> Doors {
        Doors { doors: self.setup.doors(), routes: self.routes.clone() }
    }

    /// The instances, and where this machine reaches each without an endpoint.
    pub(crate) fn instances(&self) -> Vec<(String, SocketAddr)> {
        let instances = self.setup.members.iter().filter(|member| member.part == Component::Instance);
        instances.map(|member| (member.name.clone(), member.address)).collect()
    }

    /// The same, whose processes are killed if they take longer than this to end: instances, and then storage nodes.
    pub(crate) fn that_ends_within(mut self, limit: Duration) -> Ready {
        self.setup.orderly_end = limit;
        self
    }

    /// Runs the cluster until it is told to end. Must be called on the process's main thread.
    pub(crate) fn run(self) -> Result<(), Error> {
        let Ready { setup, routes, threads, _held } = self;
        drop(routes);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(system("start the runtime"))?.block_on(supervisor::run(setup))?;
        // The network is gone with the supervisor, which ends the links.
        for thread in threads {
            let _ = thread.join();
        }
        Ok(())
    }
}
