//! The `connect` command, which replaces this process with the `mysql` client.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::Command;

use crds::cluster::ClusterMode;

use crate::PlaygroundError;
use crate::args::ConnectArgs;
use crate::commands::fetch_resumed_status;
use crate::data_dir::DataDir;
use crate::process_commands::WRITER;
use crate::status::{Credentials, EndpointAddress, StatusReport, join_names};

/// The client binaries, in order of preference. Newer MariaDB packages have no `mysql`.
const CLIENTS: [&str; 2] = ["mysql", "mariadb"];

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("unknown endpoint {name:?}. Valid endpoints: {}", join_names(valid))]
    UnknownEndpoint { name: String, valid: Vec<String> },
    #[error("cannot connect: no instance is ready")]
    NoReadyInstance,
    #[error(
        "neither mysql nor mariadb is in PATH: install a MySQL client, for example with `apt-get install mariadb-client`"
    )]
    ClientNotFound,
    #[error("cannot run {client}")]
    Exec { client: &'static str, source: io::Error },
}

pub(crate) fn connect(layout: &DataDir, args: &ConnectArgs) -> Result<(), PlaygroundError> {
    let report = fetch_resumed_status(layout)?;
    let address = find_endpoint(&report, args.endpoint.as_deref())?;
    let arguments = client_arguments(&address, &report.credentials, &args.client_arguments);
    for client in CLIENTS {
        // The password goes in the environment, because other users can see command lines.
        let source =
            Command::new(client).args(&arguments).env("MYSQL_PWD", &report.credentials.password).exec();
        if source.kind() != ErrorKind::NotFound {
            return Err(ConnectError::Exec { client, source }.into());
        }
    }
    Err(ConnectError::ClientNotFound.into())
}

pub(crate) fn find_endpoint(
    report: &StatusReport,
    name: Option<&str>,
) -> Result<EndpointAddress, ConnectError> {
    let name = match (name, report.mode) {
        (Some(name), _) => name,
        (None, ClusterMode::SingleMaster) => "cluster",
        (None, ClusterMode::MultiMaster) => {
            &report.ready_instances().next().ok_or(ConnectError::NoReadyInstance)?.name
        }
    };
    let address = |host: &str, port| EndpointAddress { host: host.to_owned(), port };
    let mut endpoints: Vec<(&str, EndpointAddress)> =
        report.instances.iter().map(|one| (one.name.as_str(), address(&one.host, one.port))).collect();
    if let Some(cluster) = &report.cluster {
        endpoints.extend(["cluster", WRITER].map(|name| (name, cluster.clone())));
        endpoints.extend(report.reader.clone().map(|reader| ("reader", reader)));
    }
    let custom = report.custom_endpoints.iter();
    endpoints.extend(custom.map(|one| (one.name.as_str(), address(&one.address, one.port))));
    match endpoints.iter().find(|(endpoint, _)| *endpoint == name) {
        Some((_, address)) => Ok(address.clone()),
        None => Err(ConnectError::UnknownEndpoint {
            name: name.to_owned(),
            valid: endpoints.iter().map(|(endpoint, _)| (*endpoint).to_owned()).collect(),
        }),
    }
}

/// Builds the client's command line. The user's arguments come last, so that they override the others.
fn client_arguments(
    address: &EndpointAddress,
    credentials: &Credentials,
    extra: &[OsString],
) -> Vec<OsString> {
    // A password in an option file would override MYSQL_PWD, so option files are read only on request. The
    // client accepts the options that select them only at the start.
    let selects_option_files = |argument: &&OsString| {
        argument.to_str().is_some_and(|text| text.starts_with("--defaults-") || text == "--no-defaults")
    };
    let (leading, rest) = extra.split_at(extra.iter().take_while(selects_option_files).count());
    let mut arguments = if leading.is_empty() { vec!["--no-defaults".into()] } else { leading.to_vec() };
    let connection = [
        format!("--host={}", address.host),
        format!("--port={}", address.port),
        format!("--user={}", credentials.user),
        format!("--database={}", credentials.database),
        // The client would otherwise take the character set from the locale.
        "--default-character-set=utf8mb4".to_owned(),
    ];
    arguments.extend(connection.map(OsString::from));
    arguments.extend_from_slice(rest);
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::ProcessState;
    use crate::status::tests::healthy_report;

    #[test]
    fn default_endpoint_accepts_writes_in_both_modes() {
        let mut report = healthy_report();
        let port = |report: &StatusReport, name| find_endpoint(report, name).expect("known").port;
        assert_eq!(
            [None, Some("reader"), Some("shop-2")].map(|name| port(&report, name)),
            [3306, 3307, 3310]
        );
        (report.mode, report.cluster, report.reader) = (ClusterMode::MultiMaster, None, None);
        report.instances[0].state = ProcessState::Dead;
        assert_eq!(port(&report, None), 3309);
        let error = find_endpoint(&report, Some("reader")).expect_err("there is none").to_string();
        assert_eq!(error, r#"unknown endpoint "reader". Valid endpoints: shop-0, shop-1, shop-2"#);
    }

    #[test]
    fn option_files_are_read_only_on_request() {
        let report = healthy_report();
        let address = find_endpoint(&report, None).expect("known");
        let line = |extra: &[&str]| {
            let extra: Vec<OsString> = extra.iter().map(OsString::from).collect();
            client_arguments(&address, &report.credentials, &extra).join(" ".as_ref())
        };
        let connection =
            "--host=127.0.0.1 --port=3306 --user=admin --database=app --default-character-set=utf8mb4";
        assert_eq!(line(&["-N"]), format!("--no-defaults {connection} -N").as_str());
        assert_eq!(line(&["--defaults-file=a", "-N"]), format!("--defaults-file=a {connection} -N").as_str());
    }
}
