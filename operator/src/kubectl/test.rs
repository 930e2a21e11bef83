//! The `test` command. `node_app_test` conducts the test through local ports that lead to the cluster's endpoints.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use clap::Args;
use crds::cluster::AuroraCluster;
use node_api::FaultKind;
use node_app_test::{
    Address, Endpoints, InstanceControl, RunningCluster, RunningClusterOptions, Test, TestError, TestOptions,
};
use node_mysql_client::TlsPolicy;
use parking_lot::Mutex;

use super::client::{Kubectl, print_error};
use super::cluster::{cluster_name, read_login, resolve_cluster, resume_if_auto_paused};
use super::error::PluginError;
use super::forwarder::{Forwarder, StaleConnections, bind};
use super::port_forward::built_in_endpoints;
use super::timed_faults::run_in_pods;

/// A fault lasts only this long, so that it ends soon after the plugin is killed. The test renews it meanwhile.
const FAULT_LEASE: Duration = Duration::from_secs(15);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Args, Debug)]
pub(super) struct TestArgs {
    /// Name of the cluster, as an alternative to --cluster.
    #[arg(hide = true)]
    pub(super) name: Option<String>,
    /// Test only the sessions of this database user. Default: all clients.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    #[command(flatten)]
    running: RunningClusterOptions,
    #[command(flatten)]
    options: TestOptions,
}

pub(super) fn test(kubectl: &Kubectl, selected: Option<&str>, args: &TestArgs) -> ExitCode {
    const DAY: Duration = Duration::from_secs(86_400);
    let open = || {
        let cluster =
            resolve_cluster(kubectl, selected).and_then(|found| resume_if_auto_paused(kubectl, found));
        let cluster = cluster.map_err(TestError::platform)?;
        forward_endpoints(kubectl, &cluster)
            .map(|endpoints| (cluster, endpoints))
            .map_err(TestError::platform)
    };
    let conduct = |test: &mut Test<'_>| {
        let (cluster, endpoints) = open()?;
        let faults = KeptDown { kubectl, cluster: &cluster, renewals: Mutex::default() };
        test.traced_user.clone_from(&args.user);
        test.allow_resets(&args.running);
        // Kubernetes has identified the pods, which may have self-signed certificates.
        test.run_on(&RunningCluster::connect(endpoints, TlsPolicy::Required, Some(&faults))?)
    };
    let result = match args.running.restore {
        true => open().and_then(|(_, endpoints)| RunningCluster::restore(&endpoints, &TlsPolicy::Required)),
        false => Test::conduct(&args.options, kubectl.timeout.min(DAY), conduct),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    print_error(&format!("error: {}", crate::controller::format_error_chain(&error)));
    ExitCode::from(error.exit_code())
}

fn forward_endpoints(kubectl: &Kubectl, cluster: &AuroraCluster) -> Result<Endpoints, PluginError> {
    let login = read_login(kubectl, cluster)?;
    let addresses = kubectl.block_on(async {
        let (forwarder, mut addresses) =
            (Forwarder::start(kubectl, cluster_name(cluster), StaleConnections::Keep).await?, Vec::new());
        for (_, service) in built_in_endpoints(cluster) {
            let (listener, port) = bind(0)?;
            // Connections fail during the faults, and the test reports those that matter.
            forwarder.serve(listener, &service, |_| {});
            addresses.push(Address { host: Ipv4Addr::LOCALHOST.to_string(), port });
        }
        Ok::<_, PluginError>(addresses)
    })?;
    Ok(Endpoints {
        user: login.user,
        password: login.password,
        database: login.database,
        writers: addresses,
        reader: None,
        temporary: None,
    })
}

/// A thread that renews an instance's fault until its channel closes.
type Renewal = (Sender<()>, JoinHandle<()>);

struct KeptDown<'a> {
    kubectl: &'a Kubectl,
    cluster: &'a AuroraCluster,
    renewals: Mutex<BTreeMap<String, Renewal>>,
}

fn keep_down(kubectl: &Kubectl, cluster: &AuroraCluster, pod: &str) -> Result<(), PluginError> {
    let arguments = ["start", &FaultKind::KeepDown.to_string(), &format!("{}s", FAULT_LEASE.as_secs())];
    let result = run_in_pods(kubectl, cluster, &[pod.to_owned()], &arguments).remove(0);
    result.map(drop).map_err(|error| PluginError::StartFault { pod: pod.to_owned(), source: Box::new(error) })
}

impl InstanceControl for KeptDown<'_> {
    fn take_down(&self, instance: &str) -> Result<(), TestError> {
        keep_down(self.kubectl, self.cluster, instance).map_err(TestError::platform)?;
        let (kubectl, cluster, pod, (stop, stopped)) =
            (self.kubectl.clone(), self.cluster.clone(), instance.to_owned(), channel());
        let thread = std::thread::Builder::new().spawn(move || {
            while stopped.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if let Err(error) = keep_down(&kubectl, &cluster, &pod) {
                    print_error(&format!("warning: {}", crate::controller::format_error_chain(&error)));
                }
            }
        })?;
        self.renewals.lock().insert(instance.to_owned(), (stop, thread));
        Ok(())
    }

    fn bring_back(&self, instance: &str) -> Result<(), TestError> {
        if let Some((stop, thread)) = self.renewals.lock().remove(instance) {
            drop(stop);
            _ = thread.join();
        }
        let result = run_in_pods(self.kubectl, self.cluster, &[instance.to_owned()], &["end"]).remove(0);
        let failed = |error| PluginError::EndFault { pod: instance.to_owned(), source: Box::new(error) };
        result.map(drop).map_err(failed).map_err(TestError::platform)
    }
}
