//! A cluster that is already running, and that the test reaches through its endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::Duration;

use crds::cluster::ClusterMode;
use mysql::{Conn, Opts};
use node_error_codes::ER_UNKNOWN_SYSTEM_VARIABLE;
use node_locks::Mutex;
use node_mysql_client::TlsPolicy;
use node_setup::sql::{SqlError, query, query_row};

use crate::databases::restore_after_kill;
use crate::output::redact_error;
use crate::{Address, Cluster, Endpoints, OPT_IN_PARAMETER, Platform, TestError, connect};

/// A reader endpoint leads to any replica, so a certain one may need several attempts for each.
const ATTEMPTS_PER_INSTANCE: usize = 10;

/// Takes instances down in a way that ends automatically if the test is killed.
pub trait InstanceControl: Sync {
    fn take_down(&self, instance: &str) -> Result<(), TestError>;
    fn bring_back(&self, instance: &str) -> Result<(), TestError>;
}

pub struct RunningCluster<'a> {
    mode: ClusterMode,
    failover_delay: Duration,
    addresses: Vec<Address>,
    tls: TlsPolicy,
    endpoints: Endpoints,
    instances: Vec<String>,
    /// The addresses at which each instance was last found.
    locations: Mutex<BTreeMap<String, Address>>,
    control: Option<&'a dyn InstanceControl>,
}

impl<'a> RunningCluster<'a> {
    /// Connects to `mysql://USER:PASSWORD@HOST:PORT/DATABASE` URLs. The first one has the account and the database.
    pub fn from_urls(urls: &[String]) -> Result<Self, TestError> {
        Self::connect(Self::parse_urls(urls)?, TlsPolicy::Required, None)
    }

    /// Restores the databases that a server's test has left changed.
    pub fn restore(endpoints: &Endpoints, tls: &TlsPolicy) -> Result<(), TestError> {
        endpoints.hide_password();
        restore_after_kill(endpoints, tls).map_err(redact_error)
    }

    pub fn parse_urls(urls: &[String]) -> Result<Endpoints, TestError> {
        let invalid =
            || TestError::Untestable("--url needs mysql://USER[:PASSWORD]@HOST[:PORT]/DATABASE".into());
        let parse =
            |url: &String| Opts::from_url(url).ok().filter(|_| !url.contains('?')).ok_or_else(invalid);
        let urls: Vec<Opts> = urls.iter().map(parse).collect::<Result<_, _>>()?;
        let first = urls.first().ok_or_else(invalid)?;
        let address =
            |url: &Opts| Address { host: url.get_ip_or_hostname().into(), port: url.get_tcp_port() };
        let password = first.get_pass().map(str::to_owned).or_else(|| std::env::var("MYSQL_PWD").ok());
        Ok(Endpoints {
            user: first.get_user().ok_or_else(invalid)?.to_owned(),
            password: password.unwrap_or_default(),
            database: first.get_db_name().unwrap_or_default().to_owned(),
            writers: urls.iter().map(address).collect(),
            reader: None,
            temporary: None,
        })
    }

    /// Checks that the cluster has opted in, and that `endpoints.writers` reach every instance. They may include a
    /// reader endpoint. The cluster endpoint and the reader endpoint must precede those of the instances.
    pub fn connect(
        mut endpoints: Endpoints,
        tls: TlsPolicy,
        control: Option<&'a dyn InstanceControl>,
    ) -> Result<Self, TestError> {
        endpoints.hide_password();
        let addresses = std::mem::take(&mut endpoints.writers);
        let (mut writers, mut locations, mut last) = (BTreeSet::new(), BTreeMap::new(), None);
        for address in &addresses {
            let failed = |error| TestError::Untestable(format!("cannot connect to {address}: {error}"));
            let mut session =
                connect(address, tls.clone(), &endpoints.user, &endpoints.password).map_err(failed)?;
            require_opt_in(&mut session, address)?;
            let [name, is_replica, uuid] =
                query_row(&mut session, "SELECT @@aurora_server_id, @@innodb_read_only, @@server_uuid")?;
            if last.as_ref().is_some_and(|(_, other)| *other != uuid) {
                return Err(TestError::Untestable(format!("{address} belongs to another cluster")));
            }
            if is_replica == "1" {
                endpoints.reader.get_or_insert(address.clone());
            } else if writers.insert(name.clone()) {
                endpoints.writers.push(address.clone());
            }
            locations.insert(name, address.clone());
            last = Some((session, uuid));
        }
        let Some((mut session, _)) = last.filter(|_| !writers.is_empty()) else {
            return Err(TestError::Untestable("no endpoint leads to a writer".into()));
        };
        let names =
            query(&mut session, "SELECT server_id FROM information_schema.replica_host_status ORDER BY 1")?;
        let [delay] = query_row(
            &mut session,
            "SELECT @@borealis_max_failover_seconds + @@borealis_min_failover_seconds + @@borealis_stale_endpoint_seconds",
        )?;
        let cluster = Self {
            mode: if writers.len() > 1 { ClusterMode::MultiMaster } else { ClusterMode::SingleMaster },
            failover_delay: Duration::from_secs(delay.parse().unwrap_or(0)),
            addresses,
            tls,
            endpoints,
            instances: names.into_iter().map(|[name]| name).collect(),
            locations: Mutex::new(locations),
            control,
        };
        if let Some(name) = cluster.instances.iter().find(|name| Cluster::connect(&&cluster, name).is_err()) {
            return Err(TestError::Untestable(format!(
                "no endpoint leads to the instance {name}. The test needs the cluster endpoint and the reader endpoint, or every writer of a multi-master cluster"
            )));
        }
        Ok(cluster)
    }

    fn control(&self) -> Result<&dyn InstanceControl, TestError> {
        self.control
            .ok_or_else(|| TestError::Untestable("the test cannot stop this cluster's instances".into()))
    }
}

fn require_opt_in(session: &mut Conn, address: &Address) -> Result<(), TestError> {
    let text = match query_row(session, &format!("SELECT @@{OPT_IN_PARAMETER}")) {
        Ok([value]) if value == "1" => return Ok(()),
        Ok(_) => format!(
            "the cluster has not opted in to tests, which interrupt its clients and can leave wrong data. If that is acceptable, set its parameter {OPT_IN_PARAMETER} to ON"
        ),
        Err(SqlError::Server { code: ER_UNKNOWN_SYSTEM_VARIABLE, .. }) => {
            format!("{address} is not a Borealis instance")
        }
        Err(error) => return Err(error.into()),
    };
    Err(TestError::Untestable(text))
}

impl Platform for RunningCluster<'_> {
    fn mode(&self) -> ClusterMode {
        self.mode
    }
    fn is_temporary(&self) -> bool {
        false
    }
    fn can_take_down(&self) -> bool {
        self.control.is_some()
    }
    fn failover_delay(&self) -> Duration {
        self.failover_delay
    }
    fn open(&self) -> Result<Box<dyn Cluster + '_>, TestError> {
        Ok(Box::new(self))
    }
}

impl Cluster for &RunningCluster<'_> {
    fn instances(&self) -> &[String] {
        &self.instances
    }

    fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    fn connect(&self, instance: &str) -> Result<Conn, SqlError> {
        let known = self.locations.lock().get(instance).cloned();
        let attempts = if self.mode == ClusterMode::MultiMaster { 0 } else { ATTEMPTS_PER_INSTANCE };
        let others = self.addresses.iter().rev().cycle().take(attempts * self.instances.len());
        let mut failure = SqlError::Connection(format!("no endpoint leads to {instance}"));
        for address in known.iter().chain(others) {
            let named = connect(address, self.tls.clone(), &self.endpoints.user, &self.endpoints.password)
                .and_then(|mut session| Ok((query_row(&mut session, "SELECT @@aurora_server_id")?, session)));
            match named {
                Ok(([name], session)) if name == instance => {
                    self.locations.lock().insert(name, address.clone());
                    return Ok(session);
                }
                Ok(_) => {}
                Err(error) if Some(address) == known.as_ref() && self.control.is_some() => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn spawn(&self, mut command: Command, output: File) -> io::Result<Child> {
        command.stdout(output.try_clone()?).stderr(output).process_group(0).spawn()
    }

    fn take_down(&self, instance: &str) -> Result<(), TestError> {
        self.control()?.take_down(instance)
    }

    fn bring_back(&self, instance: &str) -> Result<(), TestError> {
        self.control()?.bring_back(instance)
    }
}
