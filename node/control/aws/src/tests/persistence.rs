use std::io;

use super::*;
use crate::actions::{RDS, SECRETS, resolve};
use crate::metadata::{MetadataSections, MetadataStore, StoragePart};
use crate::query_fields::RequestFields;

#[derive(Default)]
struct StoreState {
    saved: MetadataSections,
    full: Option<StoragePart>,
    is_down: bool,
}

#[derive(Clone, Default)]
struct FaultyStore(Arc<Mutex<StoreState>>);

impl FaultyStore {
    fn state(&self) -> std::sync::MutexGuard<'_, StoreState> {
        self.0.lock().expect("the lock is not poisoned")
    }
}

impl MetadataStore for FaultyStore {
    fn load(&self) -> io::Result<MetadataSections> {
        Ok(self.state().saved.clone())
    }
    fn save(&self, all: MetadataSections) -> io::Result<()> {
        let mut state = self.state();
        if state.is_down {
            return Err(io::Error::other("the store is down"));
        }
        state.saved = all;
        Ok(())
    }
    fn free_bytes(&self, part: StoragePart) -> usize {
        if self.state().full == Some(part) { 20_000 } else { usize::MAX }
    }
}

fn open() -> (RdsService, Arc<FakePlatform>, FaultyStore) {
    let (platform, store) = (Arc::new(FakePlatform::default()), FaultyStore::default());
    (RdsService::open(platform.clone(), store.clone(), None).expect("the store is empty"), platform, store)
}

/// Runs an action of the RDS API or Secrets Manager, and returns its error code.
fn run(service: &RdsService, request: &str) -> Result<(), &'static str> {
    let fields = RequestFields::from_form(format!("Action={request}").as_bytes());
    let name = fields.get("Action").unwrap_or_default();
    let result = match resolve(SECRETS, "secretsmanager", name, &fields) {
        Ok(action) => service.execute(action, ("eu-west-1", ""), &fields).map(drop),
        Err(_) => resolve(RDS, "rds", name, &fields)
            .and_then(|action| service.execute(action, ("eu-west-1", ""), &fields).map(drop)),
    };
    result.map_err(|error| error.code)
}

const CREATE_SECRET: &str = "CreateSecret&Name=login&SecretString=a";
const GET_SECRET: &str = "GetSecretValue&SecretId=login";

#[test]
fn full_secret_storage_refuses_only_new_secrets() {
    let (service, platform, store) = open();
    store.state().full = Some(StoragePart::Secrets);
    assert_eq!(run(&service, CREATE_SECRET), Err("LimitExceededException"));
    assert_eq!(run(&service, GET_SECRET), Err("ResourceNotFoundException"));
    let managed = CREATE.replace("MasterUserPassword=secret-word", "ManageMasterUserPassword=true");
    assert_eq!(run(&service, &managed), Err("StorageQuotaExceeded"));
    assert_eq!(platform.clusters(), []);
    assert_eq!(run(&service, CREATE), Ok(()));
}

#[test]
fn full_storage_refuses_new_resources_but_allows_deleting_old_ones() {
    let (service, platform, store) = open();
    assert_eq!(run(&service, &format!("{CREATE}&DeletionProtection=true")), Ok(()));
    store.state().full = Some(StoragePart::Resources);
    assert_eq!(run(&service, &CREATE.replace("Shop", "other")), Err("StorageQuotaExceeded"));
    assert_eq!(run(&service, "ModifyDBCluster&DBClusterIdentifier=shop&DeletionProtection=false"), Ok(()));
    assert_eq!(run(&service, "DeleteDBCluster&DBClusterIdentifier=shop&SkipFinalSnapshot=true"), Ok(()));
    assert_eq!(platform.clusters(), []);
}

#[test]
fn metadata_change_that_cannot_be_saved_is_undone() {
    let (service, _, store) = open();
    store.state().is_down = true;
    assert_eq!(run(&service, CREATE_SECRET), Err("InternalFailure"));
    assert_eq!(run(&service, GET_SECRET), Err("ResourceNotFoundException"));
    store.state().is_down = false;
    assert_eq!(run(&service, CREATE_SECRET), Ok(()));
}

#[test]
fn secret_that_is_scheduled_for_deletion_can_be_removed_to_make_room() {
    let (service, _, store) = open();
    for request in [
        CREATE_SECRET,
        "DeleteSecret&SecretId=login",
        "DeleteSecret&SecretId=login&ForceDeleteWithoutRecovery=true",
    ] {
        assert_eq!(run(&service, request), Ok(()), "{request}");
    }
    assert_eq!(store.state().saved["secrets"], serde_json::json!({}));
}

#[test]
fn created_cluster_is_reported_and_its_metadata_is_saved_later() {
    let (service, platform, store) = open();
    store.state().is_down = true;
    assert_eq!(run(&service, CREATE), Ok(()));
    assert_eq!(run(&service, &CREATE.replace("Shop", "other")), Err("InternalFailure"));
    assert_eq!(platform.clusters().len(), 1);
    service.observe_clusters();
    store.state().is_down = false;
    service.observe_clusters();
    assert!(store.state().saved["clusters"]["shop"].is_object());
}

#[test]
fn room_is_not_promised_to_two_running_actions() {
    let store = FaultyStore::default();
    let metadata = crate::persistence::PersistentMetadata::load(store.clone()).expect("the store is empty");
    store.state().full = Some(StoragePart::Resources);
    let fields = RequestFields::from_form(format!("Padding={}", "x".repeat(10_000)).as_bytes());
    let action = RDS.iter().find(|action| action.name == "ModifyDBCluster").expect("the action exists");
    let second = || {
        metadata.execute(action, &fields, |_| Ok(Default::default())).map(drop).map_err(|error| error.code)
    };
    let first = metadata.execute(action, &fields, |_| {
        assert_eq!(second(), Err("StorageQuotaExceeded"));
        Ok(Default::default())
    });
    assert_eq!((first.is_ok(), second()), (true, Ok(())));
}
