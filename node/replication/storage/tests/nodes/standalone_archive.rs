//! Tests of a standalone archive, and of volumes that bootstrap from it.

use std::path::Path;
use std::time::Duration;

use node_archive::RestorePoint;
use node_base_backup::BaseBackup;
use node_core::txn::SharedTxn;
use node_core::wire::Membership;
use node_storage::{
    ArchiveCommand, ArchiveConfig, ArchiveRequest, ArchiveStatus, DiskBootstrap, StandaloneArchiveListeners,
    error_chain, run_archive,
};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::harness::{TIMEOUT, TestClient, TestNode, at, large_txn, poll_until, stop, txn, volume, writers};

const HOUR: Duration = Duration::from_secs(3_600);

struct TestArchive {
    address: String,
    stop: CancellationToken,
    status: watch::Receiver<ArchiveStatus>,
    task: JoinHandle<()>,
    requests: mpsc::Sender<ArchiveRequest>,
}

impl TestArchive {
    async fn start(dir: &Path, storage: &[String], window: Duration) -> TestArchive {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has free ports");
        let address = listener.local_addr().expect("it is bound").to_string();
        let config = ArchiveConfig {
            cluster: "shop".to_owned(),
            storage: storage.to_vec(),
            dir: dir.to_owned(),
            window,
            certificates: None,
            uploader: None,
        };
        let (stop, (status_sender, status)) =
            (CancellationToken::new(), watch::channel(ArchiveStatus::default()));
        let (requests, request_receiver) = mpsc::channel(1);
        let ran = run_archive(
            config,
            Some(StandaloneArchiveListeners { listener, requests: request_receiver }),
            stop.clone(),
            status_sender,
        );
        let task = tokio::spawn(async move { ran.await.expect("an orderly end") });
        TestArchive { address, stop, status, task, requests }
    }
    async fn execute(&self, command: ArchiveCommand) -> Result<(), String> {
        let (answer, done) = oneshot::channel();
        self.requests.send(ArchiveRequest { command, reply: answer }).await.expect("it runs");
        done.await.expect("it answers").map_err(|error| error_chain(&error))
    }
    /// Waits for a restore point that includes all transactions acknowledged so far.
    async fn wait_for_restore_point(&mut self) -> RestorePoint {
        let last = |status: &ArchiveStatus| status.restorable_ranges.last().map(|(_, end)| *end);
        let before = last(&self.status.borrow()).unwrap_or_default();
        // Wait for two new restore points, because only the second was certainly requested after this call.
        let mut seen = before;
        for _ in 0..2 {
            let later = self.status.wait_for(|status| last(status).is_some_and(|end| end > seen));
            let found = tokio::time::timeout(TIMEOUT, later)
                .await
                .expect("a later restore point")
                .map(|now| last(&now));
            seen = found.expect("it runs").expect("there is one");
        }
        seen
    }
    fn bootstrap(&self, target_time: RestorePoint, name: &str) -> DiskBootstrap {
        let (archive, cluster) = (self.address.clone(), "shop".to_owned());
        DiskBootstrap {
            archive,
            cluster,
            certificates: None,
            target_time,
            name: name.to_owned(),
            overwrite: false,
            volume_formed: false,
        }
    }
}

async fn commit(clients: &mut [TestClient], txn: SharedTxn) {
    for client in clients {
        client.vote(&txn).await;
        client.decide(&txn);
    }
}

/// Returns a small transaction for odd `seq`, and for even `seq` one that fills a feed batch on its own.
fn small_or_large_txn(seq: u64) -> SharedTxn {
    if seq.is_multiple_of(2) { large_txn(seq, 1 << 20) } else { txn(seq, &format!("small {seq}"), None) }
}

async fn bootstrap_disks(bootstrap: &DiskBootstrap, dir: &Path) -> Result<(), String> {
    for node in 0..3 {
        let disk = dir.join(format!("node-{node}"));
        std::fs::create_dir_all(&disk).expect("a directory");
        bootstrap.apply(&disk).await.map_err(|error| error_chain(&error))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_bootstraps_from_remote_archive_and_backtracks() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=9 {
        commit(&mut clients, small_or_large_txn(seq)).await;
    }
    let mut archive = TestArchive::start(&dir.path().join("archive"), &addresses, HOUR).await;
    let first = archive.wait_for_restore_point().await;
    for seq in 10..=20 {
        commit(&mut clients, small_or_large_txn(seq)).await;
    }
    let second = archive.wait_for_restore_point().await;

    let copy = dir.path().join("copy");
    let bootstrap = archive.bootstrap(first, "first");
    bootstrap_disks(&bootstrap, &copy).await.expect("a restore point");
    let (others, _) = volume(&copy).await;
    assert_eq!(TestClient::connect(&others[1]).await.rows(at(9)).await.len(), 9);
    stop(others).await;
    bootstrap_disks(&bootstrap, &copy).await.expect("it has begun so already");
    let refused =
        bootstrap_disks(&archive.bootstrap(second, "second"), &copy).await.expect_err("it holds a volume");
    assert!(refused.contains("another cluster's data, which would be lost"), "{refused}");

    let back = DiskBootstrap { overwrite: true, ..archive.bootstrap(second, "second") };
    bootstrap_disks(&back, &copy).await.expect("forwards");
    let (others, _) = volume(&copy).await;
    assert_eq!(TestClient::connect(&others[0]).await.rows(at(20)).await.len(), 20);
    stop(others).await;

    let never = archive.bootstrap(RestorePoint(first.0 - 3_600_000), "never");
    let refused = bootstrap_disks(&never, &dir.path().join("never")).await.expect_err("it is too early");
    assert!(refused.contains("the earliest restore point is"), "{refused}");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_completes_backtrack_and_missed_disk_restores_no_old_rows() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (mut nodes, addresses) = volume(dir.path()).await;
    let mut clients = writers(&nodes).await;
    let small = |seq| txn(seq, &format!("row {seq}"), None);
    commit(&mut clients, small(1)).await;
    let mut archive = TestArchive::start(&dir.path().join("archive"), &addresses, HOUR).await;
    let target_time = archive.wait_for_restore_point().await;
    commit(&mut clients, small(2)).await;
    commit(&mut clients, small(3)).await;
    assert_eq!(TestClient::connect(&nodes[0]).await.rows(at(3)).await.len(), 3);

    let disk = |id: u8| dir.path().join(format!("node-{id}"));
    let voting = async |id| {
        let mut node = TestNode::start(dir.path(), id, &addresses).await;
        node.wait_for("voting", |status| status.is_ready()).await;
        node
    };
    for returns in ["late", "after the volume has formed", "with an empty disk"] {
        let before = nodes[0].status().membership;
        stop(nodes).await;
        let mut back = DiskBootstrap { overwrite: true, ..archive.bootstrap(target_time, returns) };
        nodes = Vec::new();
        for id in [1, 2] {
            back.apply(&disk(id)).await.expect("the restore point exists");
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
            _ => (back.volume_formed, back.archive) = (true, String::new()),
        }
        back.apply(&disk(0)).await.expect(returns);
        nodes.push(voting(0).await);
        assert_eq!(nodes[2].status().generation > 0, returns != "late", "readmitted {returns}");
        // A pod reruns the bootstrap at every start, even on a disk that has not recorded its name.
        nodes.pop().expect("three nodes").stop().await;
        std::fs::remove_file(disk(0).join("begun")).expect("it is removed");
        back.apply(&disk(0)).await.expect(returns);
        assert!(disk(0).join("log").exists(), "a disk of the new volume is kept");
        nodes.push(voting(0).await);
        for node in &nodes {
            assert_eq!(node.status().membership, formed, "{returns}");
            assert_eq!(TestClient::connect(node).await.rows(at(1)).await.len(), 1, "{returns}");
        }
    }
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_base_backup_is_built_from_the_previous_one_and_shares_files() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=40 {
        commit(&mut clients, large_txn(seq, 1 << 20)).await;
    }
    // A new base backup is due once half the retention window has passed and something has been written.
    let root = dir.path().join("archive");
    let mut archive = TestArchive::start(&root, &addresses, Duration::from_secs(4)).await;
    archive.wait_for_restore_point().await;
    commit(&mut clients, large_txn(41, 1 << 20)).await;
    let seeds = || {
        let volume = std::fs::read_dir(&root).ok()?.flatten().find(|entry| entry.file_name().len() == 16)?;
        let all = std::fs::read_dir(volume.path().join("seeds")).ok()?.flatten();
        let mut all: Vec<_> =
            all.filter(|entry| entry.file_name() != "new").map(|entry| entry.path()).collect();
        all.sort();
        (all.len() > 1).then_some(all)
    };
    let seeds = poll_until("a second seed", seeds).await;
    let second = BaseBackup::open(&seeds[1]).expect("a seed");
    second.verify().expect("it is whole");
    let (own, all) = (second.exclusive_bytes(), second.manifest().total_bytes());
    assert!(all > 40 << 20 && own < all / 2, "{own} of {all} bytes are its own");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_outlives_its_change_log() {
    let dir = tempfile::tempdir().expect("temp dir");
    let (nodes, addresses) = volume(&dir.path().join("source")).await;
    let mut clients = writers(&nodes).await;
    for seq in 1..=9 {
        commit(&mut clients, small_or_large_txn(seq)).await;
    }
    let root = dir.path().join("archive");
    let mut archive = TestArchive::start(&root, &addresses, HOUR).await;
    archive.wait_for_restore_point().await;
    commit(&mut clients, small_or_large_txn(10)).await;
    let monday = || ArchiveCommand::CreateSnapshot("monday".to_owned());
    archive.execute(monday()).await.expect("it is made");
    commit(&mut clients, small_or_large_txn(11)).await;
    archive.execute(monday()).await.expect("it is there, and stays as it is");
    archive.execute(ArchiveCommand::CreateSnapshot("tuesday".to_owned())).await.expect("it is made");
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    let history = std::fs::read_dir(&root).expect("there").flatten();
    for volume in history.filter(|entry| entry.file_name().len() == 16) {
        std::fs::remove_dir_all(volume.path()).expect("removed");
    }

    let mut archive = TestArchive::start(&root, &addresses, HOUR).await;
    archive.wait_for_restore_point().await;
    let kept = archive.status.borrow().snapshots.clone();
    assert_eq!(kept.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["monday", "tuesday"]);
    let copy = dir.path().join("copy");
    bootstrap_disks(&archive.bootstrap(kept[0].restore_point, "monday"), &copy).await.expect("it is kept");
    let (others, _) = volume(&copy).await;
    assert_eq!(TestClient::connect(&others[1]).await.rows(at(10)).await.len(), 10, "everything up to then");
    stop(others).await;
    archive.execute(ArchiveCommand::DeleteSnapshot("monday".to_owned())).await.expect("it goes");
    assert_eq!(archive.status.borrow().snapshots, kept[1..]);
    archive.stop.cancel();
    archive.task.await.expect("no panic");
    stop(nodes).await;
}
