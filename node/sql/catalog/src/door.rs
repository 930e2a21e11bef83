//! A replica's way to the writer.

use bytes::Bytes;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::lower_hex;
use serde::{Deserialize, Serialize};

use crate::catalog_rows::{decode, door_key, stamp};
use crate::context::Kill;
use crate::store::{Freshness, ReadMode, Store, TxnOptions};

/// Where the writer takes orders, and what whoever brings one has to know: a row of the catalog, which no client can read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Door {
    /// Where, with a port.
    pub address: String,
    /// The password.
    pub secret: String,
    /// The writer's time as such ([`crate::context::Host::reign`]), which stands before the rest; 0: an earlier release has
    /// written the row.
    #[serde(skip)]
    pub reign: u64,
}

/// Why an order has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// The writer has not begun with it.
    Refused(SqlError),
    /// The connection was lost: it may have been carried out.
    Lost(String),
    /// Whoever takes the answer has had enough.
    Ended(SqlError),
}

/// A session's connection to the writer. What is open there is rolled back when it is dropped.
pub trait Forwarder: Send {
    /// Brings an order, and gives the parts of its answer.
    fn ask(
        &mut self,
        order: &[u8],
        kill: &Kill,
        part: &mut dyn FnMut(&[u8]) -> SqlResult<()>,
    ) -> Result<(), Unanswered>;
}

/// Where an order comes from, for the process list.
#[derive(Clone, Debug)]
pub struct Origin {
    pub user: String,
    pub host: String,
    pub database: Option<String>,
    /// The statement under way.
    pub sql: Option<String>,
    /// The replica, and its session's connection there.
    pub from: (String, u64),
}

impl Door {
    /// One that nobody else knows how to open.
    pub fn new(address: String, reign: u64) -> SqlResult<Self> {
        let mut secret = [0_u8; 16];
        getrandom::fill(&mut secret).map_err(SqlError::internal)?;
        Ok(Self { address, secret: lower_hex(&secret), reign })
    }
    /// The present writer's.
    pub fn of_writer(store: &dyn Store, options: TxnOptions) -> SqlResult<Option<Self>> {
        let mut txn = store.begin(TxnOptions { freshness: Freshness::Global, ..options });
        txn.begin_statement()?;
        let door = |row: Bytes| Ok(Self { reign: stamp(&row), ..decode(&row)? });
        txn.get(&door_key(), ReadMode::Present)?.map(door).transpose()
    }
}
