//! An archive that has no disk in common with anybody, and volumes that begin from it.

use std::path::Path;
use std::time::Duration;

use node_archive::Moment;
use node_base_backup::Seed;
use node_core::txn::SharedTxn;
use node_core::wire::Membership;
use node_storage::{
    Apart, ArchiveConfig, ArchiveOrder, ArchiveStatus, Beginning, Wanted, chain, run_archive,
};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::world::{Client, Node, PATIENCE, at, large, stop, txn, until, volume, writers};

const HOUR: Duration = Duration::from_secs(3_600);

struct Running {
    address: String,
    stop: CancellationToken,
    status: watch::Receiver<ArchiveStatus>,
    task: JoinHandle<()>,
    orders: mpsc::Sender<ArchiveOrder>,
}

impl Running {
    async fn start(dir: &Path, storage: &[String], window: Duration) -> Running {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let address = listener.local_addr().expect("it is bound").to_string();
        let config = ArchiveConfig {
            cluster: "shop".to_owned(),
            storage: storage.to_vec(),
            dir: dir.to_owned(),
            window,
            certificates: None,
            copying: None,
        };
        let (stop, (told, status)) = (CancellationToken::new(), watch::channel(ArchiveStatus::default()));
        let (orders, ordered) = mpsc::channel(1);
        let ran = run_archive(config, Some(Apart { listener, orders: ordered }), stop.clone(), told);
        let task = tokio::spawn(async move { ran.await.expect("an orderly end") });
        Running { address, stop, status, task, orders }
    }
    async fn order(&self, wanted: Wanted) -> Result<(), String> {
        let (answer, done) = oneshot::channel();
        self.orders.send(ArchiveOrder { wanted, answer }).await.expect("it runs");
        done.await.expect("it answers")
    }
    /// A moment that has everything which has been acknowledged by now.
    async fn moment(&mut self) -> Moment {
        let last = |status: &ArchiveStatus| status.spans.last().map(|(_, end)| *end);
        let before = last(&self.status.borrow()).unwrap_or_default();
        // The one after the next was asked for after this call.
        let mut seen = before;
        for _ in 0..2 {
            let later = self.status.wait_for(|status| last(status).is_some_and(|end| end > seen));
            let found =
                tokio::time::timeout(PATIENCE, later).await.expect("a later moment").map(|now| last(&now));
            seen = found.expect("it runs").expect("there is one");
        }
        seen
    }
    fn beginning(&self, moment: Moment, name: &str) -> Beginning {
        let (archive, cluster) = (self.address.clone(), "shop".to_owned());
        Beginning {
            archive,
            cluster,
            certificates: None,
            moment,
            name: name.to_owned(),
            replaces: false,
            formed: false,
        }
    }
}

async fn commit(clients: &mut [Client], txn: SharedTxn) {
    for client in clients {
        client.vote(&txn).await;
        client.decide(&txn);
    }
}

/// Every other transaction fills a part of the history by itself.
fn mixed(seq: u64) -> SharedTxn {
    if seq.is_multiple_of(2) { large(seq, 1 << 20) } else { txn(seq, &format!("small {seq}"), None) }
}

async fn place(beginning: &Beginning, dir: &Path) -> Result<(), String> {
    for node in 0..3 {
        let disk = dir.join(format!("node-{node}"));
        std::fs::create_dir_all(&disk).expect("a directory");
        beginning.place(&disk).await.map_err(|error| chain(&error))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_begin_from_a_moment_of_an_archive_elsewhere_and_go_back_to_others() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=9 {
        commit(&mut clients, mixed(seq)).await;
    }
    let mut archive = Running::start(&dir.path().join("archive"), &addresses, HOUR).await;
    let first = archive.moment().await;
    for seq in 10..=20 {
        commit(&mut clients, mixed(seq)).await;
    }
    let second = archive.moment().await;

    let copy = dir.path().join("copy");
    let beginning = archive.beginning(first, "first");
    place(&beginning, &copy).await.expect("a moment");
    let (others, _) = volume(&copy).await;
    assert_eq!(Client::connect(&others[1]).await.rows(at(9)).await.len(), 9);
    stop(others).await;
    place(&beginning, &copy).await.expect("it has begun so already");
    let refused = place(&archive.beginning(second, "second"), &copy).await.expect_err("it holds a volume");
    assert!(refused.contains("another volume, which would be lost"), "{refused}");

    let back = Beginning { replaces: true, ..archive.beginning(second, "second") };
    place(&back, &copy).await.expect("forwards");
    let (others, _) = volume(&copy).await;
    assert_eq!(Client::connect(&others[0]).await.rows(at(20)).await.len(), 20);
    stop(others).await;

    let never = archive.beginning(Moment(first.0 - 3_600_000), "never");
    let refused = place(&never, &dir.path().join("never")).await.expect_err("it is too early");
    assert!(refused.contains("cannot be reached: the first moment is"), "{refused}");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_finishes_a_backtrack_and_the_missing_disk_brings_no_old_rows_back() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut clients = writers(&nodes).await;
    let small = |seq| txn(seq, &format!("row {seq}"), None);
    commit(&mut clients, small(1)).await;
    let mut archive = Running::start(&dir.path().join("archive"), &addresses, HOUR).await;
    let moment = archive.moment().await;
    commit(&mut clients, small(2)).await;
    commit(&mut clients, small(3)).await;
    assert_eq!(Client::connect(&nodes[0]).await.rows(at(3)).await.len(), 3);

    let disk = |id: u8| dir.path().join(format!("node-{id}"));
    let voting = async |id| {
        let mut node = Node::start(dir.path(), id, &addresses).await;
        node.wait_for("voting", |status| status.ready()).await;
        node
    };
    for returns in ["late", "after the volume has formed", "with an empty disk"] {
        let before = nodes[0].status().membership;
        stop(nodes).await;
        let mut back = Beginning { replaces: true, ..archive.beginning(moment, returns) };
        nodes = Vec::new();
        for id in [1, 2] {
            back.place(&disk(id)).await.expect("the moment is there");
            nodes.push(voting(id).await);
        }
        let formed = nodes[0].status().membership;
        assert!(matches!(formed, Membership::Member(_)) && formed != before);

        match returns {
            "late" => {}
            "with an empty disk" => {
                std::fs::remove_dir_all(disk(0)).expect("it is removed");
                std::fs::create_dir(disk(0)).expect("it is created");
            }
            _ => (back.formed, back.archive) = (true, String::new()),
        }
        back.place(&disk(0)).await.expect(returns);
        nodes.push(voting(0).await);
        assert_eq!(nodes[2].status().generation > 0, returns != "late", "readmitted {returns}");
        // A pod runs the command again at every start, also on a disk that has not recorded the name.
        nodes.pop().expect("three nodes").stop().await;
        std::fs::remove_file(disk(0).join("begun")).expect("it is removed");
        back.place(&disk(0)).await.expect(returns);
        assert!(disk(0).join("log").exists(), "a disk of the new volume is kept");
        nodes.push(voting(0).await);
        for node in &nodes {
            assert_eq!(node.status().membership, formed, "{returns}");
            assert_eq!(Client::connect(node).await.rows(at(1)).await.len(), 1, "{returns}");
        }
    }
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_seed_is_made_of_the_one_before_and_shares_its_files() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=40 {
        commit(&mut clients, large(seq, 1 << 20)).await;
    }
    // A seed is worth its room once half of the window is over and something has been written.
    let root = dir.path().join("archive");
    let mut archive = Running::start(&root, &addresses, Duration::from_secs(4)).await;
    archive.moment().await;
    commit(&mut clients, large(41, 1 << 20)).await;
    let seeds = || {
        let volume = std::fs::read_dir(&root).ok()?.flatten().find(|entry| entry.file_name().len() == 16)?;
        let all = std::fs::read_dir(volume.path().join("seeds")).ok()?.flatten();
        let mut all: Vec<_> =
            all.filter(|entry| entry.file_name() != "new").map(|entry| entry.path()).collect();
        all.sort();
        (all.len() > 1).then_some(all)
    };
    let seeds = until("a second seed", seeds).await;
    let second = Seed::open(&seeds[1]).expect("a seed");
    second.verify().expect("it is whole");
    let (own, all) = (second.own_bytes(), second.about().bytes());
    assert!(all > 40 << 20 && own < all / 2, "{own} of {all} bytes are its own");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_stays_when_the_history_is_gone_that_led_to_it() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=9 {
        commit(&mut clients, mixed(seq)).await;
    }
    let root = dir.path().join("archive");
    let mut archive = Running::start(&root, &addresses, HOUR).await;
    archive.moment().await;
    commit(&mut clients, mixed(10)).await;
    let monday = || Wanted::Snapshot("monday".to_owned());
    archive.order(monday()).await.expect("it is made");
    commit(&mut clients, mixed(11)).await;
    archive.order(monday()).await.expect("it is there, and stays as it is");
    archive.order(Wanted::Snapshot("tuesday".to_owned())).await.expect("it is made");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    let history = std::fs::read_dir(&root).expect("there").flatten();
    for volume in history.filter(|entry| entry.file_name().len() == 16) {
        std::fs::remove_dir_all(volume.path()).expect("removed");
    }

    let mut archive = Running::start(&root, &addresses, HOUR).await;
    archive.moment().await;
    let kept = archive.status.borrow().snapshots.clone();
    assert_eq!(kept.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["monday", "tuesday"]);
    let copy = dir.path().join("copy");
    place(&archive.beginning(kept[0].moment, "monday"), &copy).await.expect("it is kept");
    let (others, _) = volume(&copy).await;
    assert_eq!(Client::connect(&others[1]).await.rows(at(10)).await.len(), 10, "everything up to then");
    stop(others).await;
    archive.order(Wanted::Removal("monday".to_owned())).await.expect("it goes");
    assert_eq!(archive.status.borrow().snapshots, kept[1..]);
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}
