//! Lists the holders and waiters of named locks and metadata locks, for `performance_schema.metadata_locks`.

use std::collections::HashMap;

use node_coordination::lock_listing::{ListedLock, LockedObject};
use node_coordination::table_locks::MetadataLockKey;
use node_sql_types::error::SqlResult;

use crate::context::SessionContext;

impl SessionContext {
    /// Lists the locks of this instance's sessions. In multi-master mode, the list also has the named locks and
    /// the explicit table locks of all other instances.
    ///
    /// A metadata lock records only a hash of its table's name, so `tables` must supply the database and the name
    /// of each table of interest.
    pub fn list_locks<'t>(
        &self,
        tables: impl Iterator<Item = (&'t str, &'t str)>,
    ) -> SqlResult<Vec<ListedLock>> {
        let killed = self.session.lock().kill.flag();
        let mut locks = match self.instance.coordination.cluster_locks.get() {
            Some(cluster) => cluster.list_requests(&killed)?,
            None => self.instance.named_locks.list(),
        };
        let cluster_wide = locks.len();
        let names: HashMap<_, _> =
            tables.map(|name| (MetadataLockKey::table(name.0, name.1), name)).collect();
        for (key, mode, connection, granted) in self.instance.coordination.table_locks.list() {
            let object = match names.get(&key) {
                Some((database, table)) => LockedObject::Table((*database).to_owned(), (*table).to_owned()),
                None if key == MetadataLockKey::GLOBAL_WRITE => LockedObject::Global,
                None => continue,
            };
            // A session that locks tables across instances also takes the same metadata locks locally.
            let is_listed = locks[..cluster_wide]
                .iter()
                .any(|lock| lock.connection == connection && lock.mode == mode && lock.object == object);
            if !is_listed {
                locks.push(ListedLock { object, mode, connection, granted });
            }
        }
        Ok(locks)
    }
}
