//! The connection over which a replica forwards writes to the writer.

use bytes::Bytes;
use node_sql_types::error::{SqlError, SqlResult};
use node_sql_types::literals::lower_hex;
use node_store_api::row_store::{ReadMode, RowStore, TxnOptions};
use node_tables::catalog_rows::{decode, forwarding_endpoint_key, stamp};
use serde::{Deserialize, Serialize};

use crate::context::KillSignal;

/// The address and secret with which replicas forward writes to the writer. Stored in a catalog row that
/// clients cannot read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteForwardingEndpoint {
    /// The writer's `host:port`.
    pub address: String,
    /// The shared secret that authenticates replicas.
    pub secret: String,
    /// Identifies the writer's period in the writer role ([`node_coordination::ClusterHost::writer_term`]). It is
    /// stored as the catalog row's version stamp, and is 0 if an earlier release wrote the row.
    #[serde(skip)]
    pub writer_term: u64,
}

/// The reason why a forwarded request got no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardRequestError {
    /// The writer did not start executing the request.
    Refused(SqlError),
    /// The connection was lost, so the request may or may not have been executed.
    ConnectionLost(String),
    /// The receiver of the response stopped reading it.
    Cancelled(SqlError),
}

/// A session's connection to the writer. Dropping it rolls back any transaction open on the writer.
pub trait WriteForwarder: Send {
    /// Sends a request and passes each chunk of the response to `on_chunk`.
    fn send_request(
        &mut self,
        request: &[u8],
        kill: &KillSignal,
        on_chunk: &mut dyn FnMut(&[u8]) -> SqlResult<()>,
    ) -> Result<(), ForwardRequestError>;
}

/// The replica session that forwarded a request, as shown in the process list.
#[derive(Clone, Debug)]
pub struct ForwardedSession {
    pub user: String,
    pub host: String,
    pub database: Option<String>,
    /// The running statement.
    pub sql: Option<String>,
    /// The replica's name and the session's connection ID on that replica.
    pub source: (String, u64),
}

impl WriteForwardingEndpoint {
    /// Creates an endpoint with a new random secret.
    pub fn new(address: String, writer_term: u64) -> SqlResult<Self> {
        let mut secret = [0_u8; 16];
        getrandom::fill(&mut secret).map_err(SqlError::internal)?;
        Ok(Self { address, secret: lower_hex(&secret), writer_term })
    }
    /// Reads the current writer's endpoint from the catalog.
    pub fn read_current(store: &dyn RowStore, options: TxnOptions) -> SqlResult<Option<Self>> {
        let mut txn = store.begin(options);
        txn.begin_statement()?;
        let decode_endpoint = |row: Bytes| Ok(Self { writer_term: stamp(&row), ..decode(&row)? });
        txn.get(&forwarding_endpoint_key(), ReadMode::Latest)?.map(decode_endpoint).transpose()
    }
}
