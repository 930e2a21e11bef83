//! Binding of SHOW. Most variants are queries on `information_schema`, translated like any other query.

use node_sql_catalog::plan::Statement;
use node_sql_catalog::schema::partitions::predicate_for_names;
use node_sql_parser::ast::{QualifiedName, Show, ShowKind, ShowStatement};
use node_sql_types::error::SqlResult;
use node_sql_types::literals::{quote_identifier, quote_string};
use node_sql_types::schema::TableName;
use node_tables::definition::TableDef;

use super::binder::Binder;
use super::ddl::parent_keys::missing_unique_key_error;
use super::dml::table_ref_for;
use super::privileges::AccessedObjects;

impl Binder<'_> {
    pub(crate) fn bind_show(&mut self, show: ShowStatement) -> SqlResult<Statement> {
        let pattern = show.like.as_ref().map_or(String::new(), |like| format!(" ({like})"));
        let (mut sql, like) = match show.kind {
            ShowKind::Computed(show) => return self.finish_command_plan(Statement::Show(show)),
            ShowKind::CreateTable(name, view) => {
                self.check_table_lock(&name, &name.name, Default::default(), false)?;
                let table = if view { self.resolve_view(&name)?.0 } else { self.resolve_table(&name)? };
                let (database, table) = (table.database.clone(), table.name.clone());
                return Ok(Statement::Show(Show::CreateTable { database, table, view }));
            }
            ShowKind::DatabaseQuery(database, query, like, _) => (
                query.replace('?', &quote_string(&self.resolve_existing_database(database)?)),
                like.to_owned(),
            ),
            ShowKind::Query(sql, "Database") => {
                let heading = format!("Database{pattern}");
                (sql.replace("`Database`", &quote_identifier(&heading)), heading)
            }
            ShowKind::Query(sql, like) => (sql, like.to_owned()),
            ShowKind::Tables(database, full) => {
                let database = self.resolve_existing_database(database)?;
                let heading = format!("Tables_in_{database}{pattern}");
                let kind = if full { ", TABLE_TYPE AS `Table_type`" } else { "" };
                let sql = format!(
                    "SELECT TABLE_NAME AS {}{kind} FROM information_schema.tables WHERE TABLE_SCHEMA = {} ORDER BY 1",
                    quote_identifier(&heading),
                    quote_string(&database)
                );
                (sql, heading)
            }
            ShowKind::Columns(table, full) => {
                let table = self.resolve_table(&table)?;
                if table.view.is_some() {
                    // Resolve the view first, so that an invalid view is reported as an error.
                    let accesses = std::mem::replace(&mut self.output.accesses, AccessedObjects::muted());
                    self.resolve_table_scope(&table_ref_for(&table))?;
                    self.output.accesses = accesses;
                }
                (columns_query(&table, full), "Field".to_owned())
            }
            ShowKind::Index(table) => (index_query(&*self.resolve_table(&table)?), "Key_name".to_owned()),
        };
        if let Some(pattern) = &show.like {
            sql = format!(
                "SELECT * FROM ({sql}) shown WHERE {} LIKE {}",
                quote_identifier(&like),
                quote_string(pattern)
            );
        } else if let Some(filter) = &show.filter {
            sql = format!("SELECT * FROM ({sql}) shown WHERE {filter}");
        }
        self.output.cacheable = false;
        // SHOW is not restricted by LOCK TABLES.
        let query = self.with_mode(self.mode().for_metadata(), |binder| binder.plan_internal_query(&sql))?;
        Ok(Statement::Query(query))
    }

    fn resolve_existing_database(&self, database: Option<String>) -> SqlResult<String> {
        let database = self.resolve_database(database.as_deref())?;
        self.require_database(&database)?;
        Ok(database)
    }

    /// Binds ANALYZE, CHECK, OPTIMIZE or REPAIR TABLE, which return status rows for each table. Only CHECK
    /// TABLE reads data.
    pub(crate) fn bind_table_maintenance(
        &mut self,
        operation: &str,
        tables: &[QualifiedName],
        partitions: Option<&[String]>,
    ) -> SqlResult<Statement> {
        let (mut rows, mut analyzed, mut checked) = (Vec::new(), Vec::new(), Vec::new());
        for table in tables {
            let database = self.resolve_database(table.database.as_deref())?;
            let found = self.ctx.catalog.table(&database, &table.name)?;
            let name = format!("{database}.{}", table.name);
            let failed = |reason: String| vec![("Error", reason), ("status", "Operation failed".to_owned())];
            let done = ("status", "OK".to_owned());
            let note = |text: &str| ("note", text.to_owned());
            analyzed.extend(found.iter().filter(|_| operation == "analyze").map(|found| found.id));
            let locked = self.check_table_lock(table, &table.name, Default::default(), false).map(|()| found);
            let messages = match (locked, operation) {
                (Err(error), _) => failed(error.message),
                (Ok(None), _) => failed(format!("Table '{name}' doesn't exist")),
                (Ok(Some(table)), "check") => match super::current_view_columns(&table, self.ctx) {
                    Ok(_) if table.view.is_some() || table.id == 0 => vec![done],
                    Ok(_) => {
                        let stored = TableName { database, table: table.stored_name().to_owned() };
                        checked.push((rows.len(), stored));
                        vec![done]
                    }
                    Err(error) => vec![("Error", error.message), ("error", "Corrupt".to_owned())],
                },
                (Ok(Some(table)), _) if table.view.is_some() => failed(format!("'{name}' is not BASE TABLE")),
                (Ok(Some(table)), _) if partitions.is_some_and(|names| !has_partitions(&table, names)) => {
                    failed(format!("Error in list of partitions to {name}"))
                }
                (Ok(Some(_)), "optimize") if partitions.is_some() => {
                    let text = "Table does not support optimize on partitions. All partitions will be rebuilt and analyzed.";
                    vec![note(text), done]
                }
                (Ok(Some(table)), "optimize") => {
                    let mut messages =
                        vec![note("Table does not support optimize, doing recreate + analyze instead")];
                    if self.is_parent_of_restricted_key(&table)? {
                        messages.push(("error", missing_unique_key_error().message));
                        messages.push(("status", "Operation failed".to_owned()));
                    } else {
                        messages.push(done);
                    }
                    messages
                }
                (Ok(Some(table)), "repair") if table.partitioning.is_none() => {
                    vec![note("The storage engine for the table doesn't support repair")]
                }
                (Ok(Some(_)), _) => vec![done],
            };
            for (kind, message) in messages {
                rows.push(vec![name.clone(), operation.to_owned(), kind.to_owned(), message]);
            }
        }
        Ok(Statement::Show(Show::Maintenance { rows, analyzed, checked }))
    }
}

/// Returns whether the table has all the named partitions.
fn has_partitions(table: &TableDef, names: &[String]) -> bool {
    table.partitioning.as_ref().is_some_and(|all| predicate_for_names(all, table, names).is_ok())
}

/// Returns a WHERE clause that selects the `information_schema` rows for one table.
fn table_filter(table: &TableDef) -> String {
    format!(
        "WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
        quote_string(&table.database),
        quote_string(&table.name)
    )
}

fn columns_query(table: &TableDef, full: bool) -> String {
    let collation = if full { ", COLLATION_NAME AS `Collation`" } else { "" };
    let more = if full { ", PRIVILEGES AS `Privileges`, COLUMN_COMMENT AS `Comment`" } else { "" };
    // Rows are sorted by ordinal position, which is not a result column.
    format!(
        "SELECT COLUMN_NAME AS `Field`, COLUMN_TYPE AS `Type`{collation}, IS_NULLABLE AS `Null`, COLUMN_KEY AS `Key`, COLUMN_DEFAULT AS `Default`, EXTRA AS `Extra`{more} FROM information_schema.columns {} ORDER BY ORDINAL_POSITION",
        table_filter(table)
    )
}

fn index_query(table: &TableDef) -> String {
    "SELECT TABLE_NAME AS `Table`, NON_UNIQUE AS Non_unique, INDEX_NAME AS Key_name, SEQ_IN_INDEX AS Seq_in_index, COLUMN_NAME AS Column_name, COLLATION AS `Collation`, CARDINALITY AS Cardinality, SUB_PART AS Sub_part, NULL AS Packed, NULLABLE AS `Null`, INDEX_TYPE AS Index_type, COMMENT AS `Comment`, INDEX_COMMENT AS Index_comment, IS_VISIBLE AS Visible, EXPRESSION AS Expression FROM information_schema.statistics ".to_owned() + &table_filter(table)
}
