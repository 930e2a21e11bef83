//! Tests of the upload status and repairs after the bucket or the local archive is modified externally.

use std::fmt;

use futures::StreamExt;
use futures::stream::BoxStream;
use object_store::multipart::{MultipartStore, PartId};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartId, MultipartUpload, ObjectMeta,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result as Answer,
};

use super::*;

async fn restore_snapshot(store: &Arc<InMemory>, name: &str) -> Result<RestorePoint, ObjectStoreError> {
    let into = temp_dir();
    fetch_snapshot(&bucket(store), "shop", None, name, into.path()).await
}

#[tokio::test]
async fn objects_that_are_removed_or_truncated_are_uploaded_again() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.write(5..=6);
    recorded.snapshot("monday", 3);
    let copier = recorded.uploader();
    let mut running = session(&copier, &store);
    let healthy = recorded.run_cycle(&mut running, &store).await;
    assert_eq!(
        healthy,
        UploadStatus { restorable_range: Some((recorded.at(3), recorded.at(6))), last_error: None }
    );
    let all = keys(&store, "").await;
    for (part, truncate) in ["", "/files/", "/seeds/", "/snapshots/", "/history"]
        .into_iter()
        .flat_map(|part| [(part, false), (part, true)])
    {
        for key in keys(&store, part).await {
            match truncate {
                true => drop(store.put(&key, Bytes::new().into()).await.expect("written")),
                false => store.delete(&key).await.expect("deleted"),
            }
        }
        assert_eq!(recorded.run_cycle(&mut running, &store).await, healthy, "{part}");
        assert_eq!(keys(&store, "").await, all, "{part}");
        assert_eq!(restore(&store, None).await.expect(part), recorded.at(6));
        assert_eq!(restore_snapshot(&store, "monday").await.expect(part), recorded.at(3));
    }
}

#[tokio::test]
async fn damaged_chunk_is_not_uploaded_and_new_base_backup_repairs_backup() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.write(5..=6);
    recorded.write(7..=8);
    let path = Archive::new(recorded.dir.path()).chunk_file("0000000000000007", 3);
    let mut bytes = std::fs::read(&path).expect("read");
    bytes[30] ^= 1;
    std::fs::write(&path, bytes).expect("written");
    let copier = recorded.uploader();
    let mut running = session(&copier, &store);
    let status = recorded.run_cycle(&mut running, &store).await;
    assert_eq!(status.restorable_range, Some((recorded.at(3), recorded.at(4))));
    assert!(
        status.last_error.as_ref().is_some_and(|text| text.contains("0000000003 is damaged")),
        "{status:?}"
    );
    let said = restore(&store, None).await.expect_err("there is a hole").to_string();
    assert!(
        said.contains("-0000000003/history is missing") && said.contains(&recorded.at(4).to_string()),
        "{said}"
    );
    assert!(
        recorded.writer.poll_base_backup(recorded.at(8), DAY_MS).expect("read"),
        "the copier has asked for one"
    );
    recorded.add_base_backup(8);
    recorded.write(9..=10);
    let status = recorded.run_cycle(&mut running, &store).await;
    assert_eq!(
        status,
        UploadStatus { restorable_range: Some((recorded.at(9), recorded.at(10))), last_error: None }
    );
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(10));
}

#[tokio::test]
async fn a_damaged_local_snapshot_is_reported_and_its_good_copy_stays() {
    let store = Arc::new(InMemory::new());
    let recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    recorded.upload(&store).await.expect("copied");
    let copier = recorded.uploader();
    std::fs::remove_file(copier.snapshots.join("monday/seed.json")).expect("removed");
    recorded.snapshot("tuesday", 4);
    std::fs::write(copier.snapshots.join("tuesday/rows/own"), "5").expect("written");
    let trouble =
        recorded.run_cycle(&mut session(&copier, &store), &store).await.last_error.unwrap_or_default();
    assert!(trouble.contains("tuesday/rows/own is damaged"), "{trouble}");
    assert_eq!(restore_snapshot(&store, "monday").await.expect("there"), recorded.at(3));
    assert!(matches!(restore_snapshot(&store, "tuesday").await, Err(ObjectStoreError::NoSnapshot { .. })));
}

#[tokio::test]
async fn new_bucket_receives_existing_snapshots() {
    let (old, new) = (Arc::new(InMemory::new()), Arc::new(InMemory::new()));
    let recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    for store in [&old, &new, &old] {
        recorded.upload(store).await.expect("copied");
        assert_eq!(restore_snapshot(store, "monday").await.expect("there"), recorded.at(3));
    }
}

#[tokio::test]
async fn missing_delete_permission_does_not_stop_uploads() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    recorded.upload(&store).await.expect("copied");
    let copier = recorded.uploader();
    std::fs::remove_dir_all(copier.snapshots.join("monday")).expect("removed");
    recorded.write(5..=6);
    let restricted =
        Bucket::with_store(Arc::new(NoDeleteStore(store.clone())), "backups", "some/where", "shop");
    let (status, told) = watch::channel(UploadStatus::default());
    let mut running = UploadSession::new(&copier, Some(restricted), status);
    let done = running.run_cycle(Some(7)).await;
    running.publish_status(done);
    assert!(told.borrow().last_error.as_ref().is_some_and(|text| text.contains("cannot be deleted")));
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(6));
    recorded.upload(&store).await.expect("copied");
    assert!(keys(&store, "/snapshots/").await.is_empty(), "it is deleted once the keys may");
}

#[tokio::test]
async fn a_chunk_that_was_open_at_a_shutdown_is_replaced_by_its_complete_version() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 20_000);
    let asked = recorded.at(5);
    recorded
        .writer
        .add_time_entry(TimeIndexEntry { requested_at: asked, responded_at: asked, at: vector_at(4) })
        .expect("written");
    session(&recorded.uploader(), &store).run_cycle(None).await.expect("copied");
    assert_eq!(restore(&store, None).await.expect("there"), asked);
    recorded.write(6..=7);
    recorded.upload(&store).await.expect("copied");
    assert_eq!(restore(&store, None).await.expect("there"), recorded.at(7));
    assert_eq!(audit(&bucket(&store), None, recorded.dir.path()).await.expect("read").faults, []);
}

#[tokio::test]
async fn history_beyond_the_retention_is_not_uploaded_again() {
    let store = Arc::new(InMemory::new());
    let mut recorded = TestArchive::with_base_backup(7, now() - 3 * DAY_MS);
    recorded.add_base_backup(4);
    recorded.write(5..=6);
    let copier = recorded.uploader();
    let mut running = session(&copier, &store);
    recorded.run_cycle(&mut running, &store).await;
    let (known, held) = (&running.indexes["0000000000000007"], &running.folders["0000000000000007"].listing);
    assert_eq!((known.backups.len(), held.backups.len()), (2, 1));
    assert_eq!(
        upload_planner::plan_uploads(known, held, running.retention_start(), false),
        upload_planner::UploadPlan::default()
    );
}

#[tokio::test]
async fn multipart_upload_of_a_killed_process_is_aborted_after_the_restart() {
    let store = Arc::new(InMemory::new());
    let recorded = TestArchive::with_base_backup(7, now() - 20_000);
    let key = Key::from("some/where/shop/0000000000000007/files/large");
    let id = store.create_multipart(&key).await.expect("started");
    let record = serde_json::json!({ "bucket_url": bucket(&store).url(), "key": key.as_ref(), "id": id });
    let path = recorded.uploader().pending_upload_file();
    std::fs::write(&path, record.to_string()).expect("written");
    recorded.upload(&store).await.expect("copied");
    assert!(store.put_part(&key, &id, 0, "late".into()).await.is_err() && !path.exists());
}

/// An object store that denies deletions and allows everything else.
#[derive(Debug)]
struct NoDeleteStore(Arc<InMemory>);

impl fmt::Display for NoDeleteStore {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

#[async_trait::async_trait]
impl ObjectStore for NoDeleteStore {
    async fn put_opts(&self, key: &Key, payload: PutPayload, options: PutOptions) -> Answer<PutResult> {
        self.0.put_opts(key, payload, options).await
    }
    async fn put_multipart_opts(
        &self,
        key: &Key,
        options: PutMultipartOptions,
    ) -> Answer<Box<dyn MultipartUpload>> {
        self.0.put_multipart_opts(key, options).await
    }
    async fn get_opts(&self, key: &Key, options: GetOptions) -> Answer<GetResult> {
        self.0.get_opts(key, options).await
    }
    fn delete_stream(&self, keys: BoxStream<'static, Answer<Key>>) -> BoxStream<'static, Answer<Key>> {
        let refuse = |key: Answer<Key>| {
            Err(object_store::Error::PermissionDenied {
                path: key?.to_string(),
                source: "AccessDenied".into(),
            })
        };
        keys.map(refuse).boxed()
    }
    fn list(&self, prefix: Option<&Key>) -> BoxStream<'static, Answer<ObjectMeta>> {
        self.0.list(prefix)
    }
    async fn list_with_delimiter(&self, prefix: Option<&Key>) -> Answer<ListResult> {
        self.0.list_with_delimiter(prefix).await
    }
    async fn copy_opts(&self, from: &Key, to: &Key, options: CopyOptions) -> Answer<()> {
        self.0.copy_opts(from, to, options).await
    }
}

#[async_trait::async_trait]
impl MultipartStore for NoDeleteStore {
    async fn create_multipart(&self, key: &Key) -> Answer<MultipartId> {
        self.0.create_multipart(key).await
    }
    async fn put_part(&self, key: &Key, id: &MultipartId, index: usize, data: PutPayload) -> Answer<PartId> {
        self.0.put_part(key, id, index, data).await
    }
    async fn complete_multipart(&self, key: &Key, id: &MultipartId, parts: Vec<PartId>) -> Answer<PutResult> {
        self.0.complete_multipart(key, id, parts).await
    }
    async fn abort_multipart(&self, key: &Key, id: &MultipartId) -> Answer<()> {
        self.0.abort_multipart(key, id).await
    }
}
