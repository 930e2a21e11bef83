//! The status and the uploads when the bucket, or the local archive, is not as the copier left it.

use std::fmt;

use futures::StreamExt;
use futures::stream::BoxStream;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, Result as Answer,
};

use super::*;

async fn snapshot_back(store: &Arc<InMemory>, name: &str) -> Result<Moment, StoreError> {
    let into = temporary();
    fetch_snapshot(&bucket(store), "shop", None, name, into.path()).await
}

#[tokio::test]
async fn objects_that_are_removed_or_truncated_are_uploaded_again() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 20_000);
    recorded.write(5..=6);
    recorded.snapshot("monday", 3);
    let copier = recorded.copier();
    let mut running = work(&copier, &store);
    let healthy = recorded.round(&mut running, &store).await;
    assert_eq!(healthy, StoreStatus { span: Some((recorded.at(3), recorded.at(6))), trouble: None });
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
        assert_eq!(recorded.round(&mut running, &store).await, healthy, "{part}");
        assert_eq!(keys(&store, "").await, all, "{part}");
        assert_eq!(back(&store, None).await.expect(part), recorded.at(6));
        assert_eq!(snapshot_back(&store, "monday").await.expect(part), recorded.at(3));
    }
}

#[tokio::test]
async fn a_damaged_local_chunk_is_not_uploaded_and_a_new_seed_repairs_the_backup() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 20_000);
    recorded.write(5..=6);
    recorded.write(7..=8);
    let path = Archive::of(recorded.dir.path()).place_of_chunk("0000000000000007", 3);
    let mut bytes = std::fs::read(&path).expect("read");
    bytes[30] ^= 1;
    std::fs::write(&path, bytes).expect("written");
    let copier = recorded.copier();
    let mut running = work(&copier, &store);
    let status = recorded.round(&mut running, &store).await;
    assert_eq!(status.span, Some((recorded.at(3), recorded.at(4))));
    assert!(status.trouble.as_ref().is_some_and(|text| text.contains("0000000003 is damaged")), "{status:?}");
    let said = back(&store, None).await.expect_err("there is a hole").to_string();
    assert!(
        said.contains("-0000000003/history is missing") && said.contains(&recorded.at(4).to_string()),
        "{said}"
    );
    assert!(
        recorded.writer.look_for_seed(recorded.at(8), DAY_MS).expect("read"),
        "the copier has asked for one"
    );
    recorded.seed(8);
    recorded.write(9..=10);
    let status = recorded.round(&mut running, &store).await;
    assert_eq!(status, StoreStatus { span: Some((recorded.at(9), recorded.at(10))), trouble: None });
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(10));
}

#[tokio::test]
async fn a_damaged_local_snapshot_is_reported_and_its_good_copy_stays() {
    let store = Arc::new(InMemory::new());
    let recorded = Recorded::seeded(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    recorded.copy(&store).await.expect("copied");
    let copier = recorded.copier();
    std::fs::remove_file(copier.snapshots.join("monday/seed.json")).expect("removed");
    recorded.snapshot("tuesday", 4);
    std::fs::write(copier.snapshots.join("tuesday/rows/own"), "5").expect("written");
    let trouble = recorded.round(&mut work(&copier, &store), &store).await.trouble.unwrap_or_default();
    assert!(trouble.contains("tuesday/rows/own is damaged"), "{trouble}");
    assert_eq!(snapshot_back(&store, "monday").await.expect("there"), recorded.at(3));
    assert!(matches!(snapshot_back(&store, "tuesday").await, Err(StoreError::NoSnapshot { .. })));
}

#[tokio::test]
async fn another_bucket_gets_the_snapshots_that_exist() {
    let (old, new) = (Arc::new(InMemory::new()), Arc::new(InMemory::new()));
    let recorded = Recorded::seeded(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    for store in [&old, &new, &old] {
        recorded.copy(store).await.expect("copied");
        assert_eq!(snapshot_back(store, "monday").await.expect("there"), recorded.at(3));
    }
}

#[tokio::test]
async fn keys_that_may_not_delete_do_not_stop_uploads() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 20_000);
    recorded.snapshot("monday", 3);
    recorded.copy(&store).await.expect("copied");
    let copier = recorded.copier();
    std::fs::remove_dir_all(copier.snapshots.join("monday")).expect("removed");
    recorded.write(5..=6);
    let restricted = Bucket::on(Arc::new(NoDelete(store.clone())), "backups", "some/where", "shop");
    let (status, told) = watch::channel(StoreStatus::default());
    let mut running = Work::new(&copier, Some(restricted), status);
    let done = running.copy(Some(7)).await;
    running.tell(done);
    assert!(told.borrow().trouble.as_ref().is_some_and(|text| text.contains("cannot be deleted")));
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(6));
    recorded.copy(&store).await.expect("copied");
    assert!(keys(&store, "/snapshots/").await.is_empty(), "it is deleted once the keys may");
}

#[tokio::test]
async fn a_chunk_that_was_open_at_a_shutdown_is_replaced_by_its_complete_version() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 20_000);
    let asked = recorded.at(5);
    recorded.writer.mark(Mark { asked, answered: asked, at: up_to(4) }).expect("written");
    work(&recorded.copier(), &store).copy(None).await.expect("copied");
    assert_eq!(back(&store, None).await.expect("there"), asked);
    recorded.write(6..=7);
    recorded.copy(&store).await.expect("copied");
    assert_eq!(back(&store, None).await.expect("there"), recorded.at(7));
    assert_eq!(audit(&bucket(&store), None, recorded.dir.path()).await.expect("read").faults, []);
}

#[tokio::test]
async fn history_beyond_the_retention_is_not_uploaded_again() {
    let store = Arc::new(InMemory::new());
    let mut recorded = Recorded::seeded(7, now() - 3 * DAY_MS);
    recorded.seed(4);
    recorded.write(5..=6);
    let copier = recorded.copier();
    let mut running = work(&copier, &store);
    recorded.round(&mut running, &store).await;
    let (known, held) = (&running.known["0000000000000007"], &running.folders["0000000000000007"].held);
    assert_eq!((known.seeds.len(), held.seeds.len()), (2, 1));
    assert_eq!(rules::missing(known, held, running.retention_start(), false), rules::Missing::default());
}

/// A store whose keys may do everything but delete.
#[derive(Debug)]
struct NoDelete(Arc<InMemory>);

impl fmt::Display for NoDelete {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

#[async_trait::async_trait]
impl ObjectStore for NoDelete {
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
