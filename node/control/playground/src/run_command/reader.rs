//! Prepares the replicas for the program of `run`, and checks that it has used a stale reader.

use std::time::{Duration, Instant};

use crds::cluster::ClusterMode;
use node_api::Role;
use node_setup::definers::user_databases;
use node_setup::sql::{SqlError, execute, query_row, quote_name};

use super::RunError;
use crate::ports::loopback;
use crate::sql_setup;
use crate::status::{InstanceReport, StatusReport};

/// How long the instances may be down when the program ends.
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Waits until every instance has the initial data and accounts. A stale reader gets that data too.
pub(super) fn prepare_instances(status: &StatusReport, is_reader_stale: bool) -> Result<(), RunError> {
    for instance in &status.instances {
        let prepare = || {
            let mut session = sql_setup::connect(loopback(instance.port), &status.credentials)?;
            if instance.role == Role::Reader {
                execute(&mut session, "SET aurora_replica_read_consistency = 'GLOBAL'")?;
            }
            // In both modes, a fresh read of the catalog waits for all acknowledged commits.
            for database in user_databases(&mut session)? {
                if is_reader_stale && instance.role == Role::Writer {
                    execute(
                        &mut session,
                        &format!("ALTER SYSTEM SYNC READER IN DATABASE {}", quote_name(&database)),
                    )?;
                }
            }
            Ok(())
        };
        if is_reader_stale || instance.role == Role::Reader || status.mode == ClusterMode::MultiMaster {
            prepare().map_err(|source| RunError::Instance { instance: instance.name.clone(), source })?;
        }
    }
    Ok(())
}

/// The roles in `status` may be outdated, so any instance is asked.
pub(super) fn require_stale_read(status: &StatusReport) -> Result<(), RunError> {
    let ask = |instance: &InstanceReport| -> Result<bool, SqlError> {
        let mut session = sql_setup::connect(loopback(instance.port), &status.credentials)?;
        execute(&mut session, "SET aurora_replica_read_consistency = 'GLOBAL'")?;
        execute(&mut session, "SHOW DATABASES")?;
        let [_, value] = query_row(&mut session, "SHOW GLOBAL STATUS LIKE 'Borealis_stale_reader_used'")?;
        Ok(value == "ON")
    };
    let (began, mut instances) = (Instant::now(), status.instances.iter().cycle());
    loop {
        match ask(instances.next().expect("a cluster has an instance")) {
            Ok(is_used) => return is_used.then_some(()).ok_or(RunError::UnusedReader),
            Err(error) if began.elapsed() > RESTART_TIMEOUT => return Err(RunError::UnknownReaderUse(error)),
            Err(_) => std::thread::park_timeout(RETRY_INTERVAL),
        }
    }
}
