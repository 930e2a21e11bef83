//! The types of a node's HTTP API, re-exported from the `node-api` crate.

pub use node_api::*;

// The names under which earlier releases exported these items.
#[doc(hidden)]
pub use node_api::{
    BaseBackupRequest as SeedRequest, InstanceSettings as Settings, ObjectStoreStatus as StoreStatus,
    RestorePointRequest as MomentRequest, StepDownRequest as ResignRequest,
    WATCH_TIMEOUT_SECONDS as WATCH_SILENCE_SECONDS, WriteTrace as WriteFollowed,
    WriterSlotPosition as SeatPosition, WriterSlotStatus as SeatStatus,
};
