use std::time::{Duration, Instant};

use node_mysql::{Server, ServerOptions};

use crate::backend::{TestBackend, serve, serve_with};
use crate::clients::options;
use crate::raw::RawClient;

/// Waits until `condition` holds for the server.
fn wait_for(server: &Server, what: &str, condition: impl Fn(&Server) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition(server) {
        assert!(Instant::now() < deadline, "waited for {what}: {:?}", server.registry().processes());
        std::thread::yield_now();
    }
}

/// Starts a long-running statement and returns the connection id.
fn execute(server: &Server, client: &mut RawClient, sql: &str) -> u32 {
    client.query(sql);
    let executing = |server: &Server| {
        let all = server.registry().processes();
        all.iter().find(|process| process.info.as_deref() == Some(sql)).map(|process| process.id)
    };
    wait_for(server, "the statement", |server| executing(server).is_some());
    executing(server).expect("still running")
}

#[test]
fn kill_query_ends_the_statement_and_not_the_connection() {
    let (server, _) = serve();
    let mut client = RawClient::login(server.local_addr());
    let id = execute(&server, &mut client, "wait");
    assert!(server.registry().kill_query(id));
    assert_eq!(client.read_error().1, 1317);
    // KILL QUERY affects neither an idle connection nor its next statement.
    assert!(server.registry().kill_query(id));
    client.ping();
    assert!(!server.registry().kill_query(id + 1000));
}

#[test]
fn kill_connection_closes_busy_and_idle_connections() {
    let (server, backend) = serve();
    let mut busy = RawClient::login(server.local_addr());
    let mut idle = RawClient::login(server.local_addr());
    execute(&server, &mut busy, "wait");
    for process in server.registry().processes() {
        // Kill with COM_PROCESS_KILL from a third connection.
        let mut killer = RawClient::login(server.local_addr());
        let mut command = vec![12];
        command.extend_from_slice(&process.id.to_le_bytes());
        killer.write(0, &command);
        assert_eq!(killer.read().expect("an answer").1[0], 0);
    }
    assert!(busy.is_closed());
    assert!(idle.is_closed());
    backend.wait_until_closed();
}

#[test]
fn process_list_shows_users_and_commands() {
    let (server, _) = serve();
    let mut client = RawClient::login(server.local_addr());
    client.write(0, b"\x02shop");
    client.read().expect("an answer");
    wait_for(&server, "sleep", |server| server.registry().processes()[0].command == "Sleep");
    let process = server.registry().processes().remove(0);
    assert_eq!((process.user.as_str(), process.database.as_deref()), ("app", Some("shop")));
    assert!(process.host.starts_with("localhost:"));
    assert_eq!(process.info, None);
    let _stranger = RawClient::connect(server.local_addr());
    wait_for(&server, "the stranger", |server| server.registry().len() == 2);
    assert_eq!(server.registry().processes()[1].user, "unauthenticated user");
}

#[test]
fn a_client_that_hangs_up_has_its_query_interrupted() {
    let (server, backend) = serve();
    let mut client = RawClient::login(server.local_addr());
    execute(&server, &mut client, "select something");
    let begin = Instant::now();
    drop(client);
    backend.wait_until_closed();
    let mut client = RawClient::login(server.local_addr());
    client.write(0, b"\x16select prepared");
    client.read().expect("its number");
    client.write(0, &[0x17, 1, 0, 0, 0, 0, 1, 0, 0, 0]);
    let is_prepared = |server: &Server| {
        let processes = server.registry().processes();
        processes.iter().any(|process| process.info.as_deref() == Some("select prepared"))
    };
    wait_for(&server, "the prepared one", is_prepared);
    drop(client);
    backend.wait_until_closed();
    assert!(begin.elapsed() < Duration::from_secs(10), "not by the statement's own end");
}

#[test]
fn shutdown_lets_a_statement_end_and_refuses_the_next() {
    let (server, backend) = serve();
    let mut holder = RawClient::login(server.local_addr());
    holder.query("lock");
    holder.read().expect("locked");
    let mut waiter = RawClient::login(server.local_addr());
    let mut idle = RawClient::login(server.local_addr());
    execute(&server, &mut waiter, "lock");
    let address = server.local_addr();
    let stopping = std::thread::spawn(move || server.shutdown(Duration::from_secs(10)));
    assert!(idle.read().is_err(), "who has not asked for anything is told nothing");
    // The running statement completes once it is unblocked.
    *backend.held.lock().expect("no panic") = false;
    backend.released.notify_all();
    assert_eq!(waiter.read().expect("an answer").1[0], 0);
    assert!(stopping.join().expect("no panic"));
    assert!(std::net::TcpStream::connect(address).is_err(), "the listener is closed");
    backend.wait_until_closed();
}

#[test]
fn shutdown_interrupts_statements_after_the_grace_period() {
    let (server, backend) = serve();
    let mut client = RawClient::login(server.local_addr());
    execute(&server, &mut client, "wait");
    let begin = Instant::now();
    assert!(!server.shutdown(Duration::from_millis(50)));
    assert!(begin.elapsed() < Duration::from_secs(10));
    assert_eq!(client.read_error().1, 1317);
    backend.wait_until_closed();
}

#[test]
fn close_all_closes_every_connection_and_accepts_new_ones() {
    let (server, backend) = serve();
    let mut idle = RawClient::login(server.local_addr());
    let mut busy = RawClient::login(server.local_addr());
    execute(&server, &mut busy, "wait");
    server.close_all();
    assert!(idle.read().is_err() && busy.read().is_err(), "without a word");
    backend.wait_until_closed();
    RawClient::login(server.local_addr()).ping();
}

#[test]
fn idle_connection_is_closed_after_the_timeout() {
    let limit = Duration::from_millis(100);
    let backend = TestBackend { connect_timeout: limit, wait_timeout: limit, ..TestBackend::default() };
    let (server, backend) = serve_with(ServerOptions::default(), backend);
    let mut client = RawClient::login(server.local_addr());
    assert_eq!(client.read_error().1, 4031);
    let mut stranger = RawClient::connect(server.local_addr());
    assert!(stranger.is_closed());
    backend.wait_until_closed();
}

#[test]
fn only_an_administrator_gets_one_connection_over_the_limit() {
    let backend = TestBackend { max_connections: 2, ..TestBackend::default() };
    let (server, _) = serve_with(ServerOptions::default(), backend);
    let address = server.local_addr();
    let attempt = |user| {
        let mut client = RawClient::connect(address);
        client.send_login(user, "secret");
        let (_, answer) = client.read().expect("an answer");
        (client, answer)
    };
    let mut accepted = vec![RawClient::login(address), RawClient::login(address)];
    // Neither a refused client nor one that never logs in keeps the administrator out.
    let (silent, (refused, answer)) = (RawClient::connect(address), attempt("app"));
    assert_eq!(answer, b"\xff\x10\x04#08004Too many connections");
    let (administrator, answer) = attempt("other");
    assert_eq!(answer[0], 0);
    accepted.push(administrator);
    // The error is sent instead of the greeting.
    assert_eq!(RawClient::connect(address).greeting, b"\xff\x10\x04Too many connections");
    accepted.iter_mut().for_each(RawClient::ping);
    assert_eq!((server.registry().rejected(), server.registry().peak_connections()), (2, 3));
    drop((accepted, silent, refused));
    wait_for(&server, "room", |server| server.registry().is_empty());
    RawClient::login(address).ping();
}

#[test]
fn reserved_connection_cannot_change_to_another_user() {
    let backend = TestBackend { max_connections: 1, ..TestBackend::default() };
    let (server, _) = serve_with(ServerOptions::default(), backend);
    let [mut ordinary, mut reserved] = ["app", "other"]
        .map(|user| mysql::Conn::new(options(&server, user, "secret")).expect("there is room"));
    let to_app = || mysql::ChangeUserOpts::default().with_user(Some("app".to_owned()));
    ordinary.change_user(to_app()).expect("the connection is within the limit");
    let refused = reserved.change_user(to_app());
    assert!(matches!(&refused, Err(mysql::Error::MySqlError(error)) if error.code == 1040), "{refused:?}");
}
