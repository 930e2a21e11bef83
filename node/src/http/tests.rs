use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use crds::names::Component;
use crds::node_tls::{CertificateAuthorities, peer_name};
use node_api::{Role, SettingsStatus, SettingsUpdate, basic_authorization};
use node_instance::settings::OutdatedSettingsError;
use node_storage::certificates::CertificateNames;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

use super::*;

struct TestServer {
    address: SocketAddr,
    status: watch::Sender<NodeStatus>,
    fault: watch::Sender<Option<Fault>>,
    server: Option<HttpServer>,
}

impl Drop for TestServer {
    fn drop(&mut self) {
        self.server.take().into_iter().for_each(HttpServer::stop);
    }
}

fn instance(ready: bool, epoch: u64) -> NodeStatus {
    let settings = Some(SettingsStatus::default());
    NodeStatus::Instance(InstanceStatus {
        name: "shop-0".into(),
        ready,
        epoch,
        settings,
        ..InstanceStatus::default()
    })
}

/// Simulates an instance for which every update with a generation is outdated.
#[derive(Default)]
struct TestSettings(std::sync::Mutex<SettingsStatus>);

impl SettingsApi for TestSettings {
    fn status(&self) -> SettingsStatus {
        self.0.lock().expect("it is not poisoned").clone()
    }
    fn update(&self, update: SettingsUpdate) -> Result<SettingsStatus, OutdatedSettingsError> {
        if let Some(requested) = update.generation {
            return Err(OutdatedSettingsError { requested, current: "a:9".parse().expect("it is valid") });
        }
        self.0.lock().expect("it is not poisoned").told = update.settings;
        Ok(self.status())
    }
}

fn serve(status: NodeStatus) -> TestServer {
    serve_with(status, None)
}

fn serve_with(status: NodeStatus, certificates: Option<Arc<Certificates>>) -> TestServer {
    serve_all(status, certificates, None)
}

fn serve_all(
    status: NodeStatus,
    certificates: Option<Arc<Certificates>>,
    base_backups: Option<Arc<BaseBackupApi>>,
) -> TestServer {
    let (sender, receiver) = watch::channel(status);
    let resign: StepDownFn = Arc::new(|request| request.to.as_deref() == Some("shop-1"));
    let login = watch::channel(basic_authorization(b"admin", b"secret")).1;
    let next_write: TraceNextWriteFn =
        Arc::new(|| Box::pin(async { Some(WriteTrace { rows: 2, ..Default::default() }) }));
    let arrival = Arc::new(|position: &WriterSlotPosition| (position.seq == 7).then_some(1.5));
    let conflicts = Arc::new(|after| vec![Conflict { number: after + 1, ..Default::default() }]);
    let instance = Some(InstanceApi {
        step_down: resign,
        pause: Arc::new(|request| request.if_idle_seconds.is_none()),
        endpoint_moved: Arc::new(|| {}),
        end_simulation: Arc::new(|| Ok(())),
        authorization: login,
        next_write,
        arrival,
        conflicts,
        settings: Arc::new(TestSettings::default()),
    });
    let (fault, fault_receiver) = watch::channel(None);
    let identity =
        NodeStatus::Instance(InstanceStatus { name: "shop-0".into(), ..InstanceStatus::default() });
    let faults = Some(FaultStatus { fault: fault_receiver, identity, check_file: Default::default() });
    let node = HttpState { instance, base_backups, faults, ..HttpState::new(receiver) };
    let server = HttpServer::start(([127, 0, 0, 1], 0).into(), node, certificates).expect("a server");
    TestServer { address: server.address, status: sender, fault, server: Some(server) }
}

fn connect(server: &TestServer, request: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(server.address).expect("connected");
    stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
    stream.write_all(request.as_bytes()).expect("written");
    BufReader::new(stream)
}

fn http_request(server: &TestServer, request: &str) -> String {
    let mut text = String::new();
    connect(server, request).read_to_string(&mut text).expect("an answer");
    text
}

#[test]
fn readyz_reflects_readiness() {
    let server = serve(instance(false, 1));
    assert!(http_request(&server, "GET /livez HTTP/1.0\r\n\r\n").contains(" 200 "));
    assert!(http_request(&server, "GET /readyz HTTP/1.0\r\n\r\n").contains(" 503 "));
    server.status.send_replace(instance(true, 1));
    assert!(http_request(&server, "GET /readyz HTTP/1.0\r\n\r\n").contains(" 200 "));
}

#[test]
fn status_is_one_json_object() {
    let server = serve(instance(true, 7));
    let answer = http_request(&server, "GET /v1/status HTTP/1.0\r\n\r\n");
    let body = answer.split("\r\n\r\n").nth(1).expect("a body");
    assert_eq!(serde_json::from_str::<NodeStatus>(body).expect("JSON"), instance(true, 7));
}

#[test]
fn status_watch_reports_changes_but_ignores_lag() {
    let server = serve(instance(true, 1));
    let mut reader = connect(&server, "GET /v1/status?watch HTTP/1.0\r\n\r\n");
    let mut next = || loop {
        let mut line = String::new();
        assert!(reader.read_line(&mut line).expect("a line") > 0, "the connection stays open");
        if let Ok(status) = serde_json::from_str::<NodeStatus>(&line) {
            return status;
        }
    };
    assert_eq!(next(), instance(true, 1));
    server.status.send_modify(|status| {
        if let NodeStatus::Instance(instance) = status {
            instance.lag_ms = Some(3.0);
        }
    });
    server.status.send_modify(|status| {
        if let NodeStatus::Instance(instance) = status {
            (instance.role, instance.epoch) = (Role::Writer, 2);
        }
    });
    let NodeStatus::Instance(seen) = next() else { panic!("it is an instance") };
    assert_eq!((seen.role, seen.epoch), (Role::Writer, 2));
}

#[test]
fn frozen_node_is_live_but_not_ready_and_reports_only_its_fault() {
    let server = serve(instance(true, 7));
    let get = |path: &str| http_request(&server, &format!("GET {path} HTTP/1.0\r\n\r\n"));
    let watch = connect(&server, "GET /v1/status?watch HTTP/1.0\r\n\r\n").lines();
    let mut statuses =
        watch.filter_map(|line| serde_json::from_str::<NodeStatus>(&line.expect("a line")).ok());
    assert_eq!(statuses.next(), Some(instance(true, 7)));
    let fault = Some(Fault { kind: node_api::FaultKind::Freeze, until: 1 });
    server.fault.send_replace(fault);
    let frozen = InstanceStatus { name: "shop-0".into(), fault, ..InstanceStatus::default() };
    assert_eq!(statuses.find(|status| status.fault().is_some()), Some(NodeStatus::Instance(frozen)));
    for (path, code) in
        [("/livez", " 200 "), ("/readyz", " 503 "), ("/metrics", " 503 "), ("/v1/conflicts", " 503 ")]
    {
        assert!(get(path).contains(code), "{path}");
    }
    server.fault.send_replace(None);
    assert_eq!(statuses.find(|status| status.fault().is_none()), Some(instance(true, 7)));
}

#[test]
fn step_down_requires_the_administrator_password() {
    let server = serve(instance(true, 1));
    let post = |headers: &str, body: &str| {
        let length = body.len();
        http_request(
            &server,
            &format!("POST /v1/resign HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}"),
        )
    };
    assert!(post("", "").contains(" 401 "));
    // admin:secret
    let login = "Authorization: Basic YWRtaW46c2VjcmV0\r\n";
    assert!(post(login, r#"{"to":"shop-1"}"#).contains(" 202 "));
    assert!(post(login, "").contains(" 409 "));
    assert!(post(login, "{").contains(" 400 "));
}

#[test]
fn requests_without_a_body_require_the_administrator_password() {
    let server = serve(instance(true, 1));
    for path in ["/v1/end-simulation", "/v1/endpoint-moved"] {
        let post = |headers: &str| http_request(&server, &format!("POST {path} HTTP/1.0\r\n{headers}\r\n"));
        assert!(post("").contains(" 401 "));
        // admin:secret
        assert!(post("Authorization: Basic YWRtaW46c2VjcmV0\r\n").contains(" 204 "));
    }
}

#[test]
fn snapshot_requires_an_existing_empty_directory() {
    let dir = tempfile::tempdir().expect("a folder");
    for made in ["empty", "full/of", "refused"] {
        std::fs::create_dir_all(dir.path().join(made)).expect("made");
    }
    let (orders, mut ordered) = mpsc::unbounded_channel::<node_storage::BaseBackupRequest>();
    let maker = std::thread::spawn(move || {
        while let Some(order) = ordered.blocking_recv() {
            let refused = order.into.ends_with("refused");
            let disk_full = node_storage::CreateBackupError::DiskFull("there is no room".to_owned());
            let answer = if refused { Err(disk_full) } else { Ok(()) };
            order.reply.send(answer).expect("the request is waiting");
        }
    });
    let base_backups = Arc::new(BaseBackupApi { dir: dir.path().to_owned(), requests: orders });
    let server = serve_all(instance(true, 1), None, Some(base_backups));
    let post = |body: &str| {
        let length = body.len();
        http_request(&server, &format!("POST /v1/seed HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"))
    };
    assert!(post(r#"{"into":"empty"}"#).contains(" 201 "));
    let refused = post(r#"{"into":"refused"}"#);
    assert!(refused.contains(" 503 ") && refused.contains("there is no room"), "{refused}");
    for wrong in ["", ".", "..", "absent", "full", "full/of", "/tmp", "{"] {
        assert!(post(&format!(r#"{{"into":"{wrong}"}}"#)).contains(" 400 "), "{wrong}");
    }
    drop(server);
    maker.join().expect("no panic");
    let unasked = serve(instance(true, 1));
    assert!(http_request(&unasked, "POST /v1/seed HTTP/1.0\r\n\r\n").contains(" 404 "));
}

#[test]
fn metrics_are_openmetrics_text() {
    let server = serve(instance(true, 4));
    let text = http_request(&server, "GET /metrics HTTP/1.0\r\n\r\n");
    assert!(text.contains("borealis_node_ready 1"), "{text}");
    assert!(text.trim_end().ends_with("# EOF"), "{text}");
}

#[test]
fn write_trace_and_arrival_time_are_reported() {
    let server = serve(instance(true, 1));
    assert!(http_request(&server, "GET /v1/writes/next HTTP/1.0\r\n\r\n").contains(r#""rows":2"#));
    let arrival = |seq| {
        http_request(&server, &format!("GET /v1/writes/arrival?seat=0&epoch=1&seq={seq} HTTP/1.0\r\n\r\n"))
    };
    assert!(arrival(7).ends_with("1.5"));
    assert!(arrival(8).contains(" 404 "));
}

#[test]
fn conflicts_require_the_administrator_password() {
    let server = serve(instance(true, 1));
    let get_conflicts =
        |login: &str| http_request(&server, &format!("GET /v1/conflicts?after=4 HTTP/1.0\r\n{login}\r\n"));
    assert!(get_conflicts("").contains(" 401 "));
    let login = basic_authorization(b"admin", b"secret");
    assert!(get_conflicts(&format!("Authorization: {login}\r\n")).contains("\"number\":5"));
}

#[test]
fn settings_need_the_password_and_a_current_generation() {
    let server = serve(instance(true, 1));
    let login = basic_authorization(b"admin", b"secret");
    let post = |login: &str, body: &str| {
        let headers = format!("Authorization: {login}\r\nContent-Length: {}", body.len());
        http_request(&server, &format!("POST /v1/settings HTTP/1.0\r\n{headers}\r\n\r\n{body}"))
    };
    let settings = r#"{"parameters":{"a":"b"},"tier":3}"#;
    let told = format!(r#""told":{settings}"#);
    assert!(post("", settings).contains(" 401 "));
    assert!(post(&login, settings).contains(&told));
    assert!(http_request(&server, "GET /v1/status HTTP/1.0\r\n\r\n").contains(&told));
    let response = post(&login, r#"{"generation":{"source":"a","number":8}}"#);
    assert!(
        response.contains(" 409 ") && response.ends_with("the cluster has generation a:9\n"),
        "{response}"
    );
}

/// The operator sends the password only to an instance that presents a certificate of its cluster.
#[test]
fn same_port_serves_https_with_certificates() {
    let (dir, now) = (tempfile::tempdir().expect("a directory"), std::time::SystemTime::now());
    let authorities = CertificateAuthorities::new("shop", now).expect("an authority");
    let made = authorities.issue("shop", Component::Instance, now).expect("a certificate");
    let files =
        [("tls.crt", made.certificate), ("tls.key", made.key), ("ca.crt", authorities.trust_bundle())];
    for (file, text) in files {
        std::fs::write(dir.path().join(file), text).expect("a file");
    }
    let name = peer_name("shop", Component::Instance);
    let names = CertificateNames::new(peer_name("shop", Component::Storage), name.clone()).expect("names");
    let certificates = Certificates::read(dir.path(), names, true).expect("certificates");
    let server = serve_with(instance(true, 1), Some(certificates.clone()));
    let begun_late = TcpStream::connect(server.address).expect("it listens");

    let socket = TcpStream::connect(server.address).expect("it listens");
    let name = ServerName::try_from(name).expect("a name");
    let client = ClientConnection::new(certificates.client_config(), name).expect("a connection");
    let mut encrypted = StreamOwned::new(client, socket);
    let body = r#"{"to":"shop-1"}"#;
    let login = basic_authorization(b"admin", b"secret");
    let length = body.len();
    let request =
        format!("POST /v1/resign HTTP/1.0\r\nAuthorization: {login}\r\nContent-Length: {length}\r\n\r\n");
    write!(encrypted, "{request}{body}").expect("taken");
    let mut answer = String::new();
    BufReader::new(encrypted).read_line(&mut answer).expect("answered");
    assert!(answer.contains("202"), "{answer}");

    // Probes need no certificate and are not blocked by a silent connection.
    assert!(http_request(&server, "GET /readyz HTTP/1.0\r\n\r\n").contains("200"));
    drop(begun_late);
}
