//! What the enclosing parts of a statement decide for the parts inside them.

use std::rc::Rc;
use std::sync::Arc;

use node_sql_catalog::plan::TableAccess;
use node_sql_parser::ast::Expr;
use node_sql_types::accounts::AccountName;
use node_tables::definition::TableDef;

use crate::sql::Sql;

/// The mode in which a part of a statement is bound. It is passed to [`Binder::with_mode`], and never changes.
///
/// [`Binder::with_mode`]: crate::binder::Binder::with_mode
#[derive(Clone)]
pub(crate) struct BindMode {
    /// Inside a view or stored program: the default database at the time it was created.
    pub(crate) database: Option<Option<String>>,
    /// Inside a view or stored program: the account whose privileges apply.
    pub(crate) definer: Option<AccountName>,
    /// The nesting depth of views.
    pub(crate) view_depth: usize,
    /// The alias and definition of the outermost view being expanded.
    pub(crate) outermost_view: Option<(String, Arc<TableDef>)>,
    /// Set inside a LOCAL CHECK OPTION, which ignores the WHERE clauses of underlying views.
    pub(crate) local_check: bool,
    /// The access mode for tables without a locking clause.
    pub(crate) access: TableAccess,
    pub(crate) in_aggregate: bool,
    /// In a query with GROUP BY … WITH ROLLUP: the grouping level that is being bound.
    pub(crate) rollup: Option<Rc<RollupLevel>>,
    pub(crate) target_tables: Option<Rc<[TargetTable]>>,
    /// Whether tables are opened only for their definitions, so that LOCK TABLES does not apply.
    pub(crate) metadata_only: bool,
}

impl BindMode {
    /// The mode of a client's statement.
    pub(crate) const TOP_LEVEL: Self = Self {
        database: None,
        definer: None,
        view_depth: 0,
        outermost_view: None,
        local_check: false,
        access: TableAccess::Snapshot,
        in_aggregate: false,
        rollup: None,
        target_tables: None,
        metadata_only: false,
    };

    /// The rows that a change reads must not change before it commits, as with InnoDB's shared locks.
    pub(crate) fn for_dml_source(&self) -> Self {
        Self { access: TableAccess::DmlSource, ..self.clone() }
    }

    pub(crate) fn for_metadata(&self) -> Self {
        Self { metadata_only: true, ..self.clone() }
    }

    pub(crate) fn without_rollup(&self) -> Self {
        Self { rollup: None, ..self.clone() }
    }
}

/// What the consumer of one expression does with it. Unlike a [`BindMode`], the operands do not inherit it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    Value,
    /// The expression decides which rows or groups are selected. In `WHERE a AND IF(b, 1, 0)`, that is true of
    /// `a` but not of `b`.
    Filter,
}

/// The GROUP BY terms of one level of a ROLLUP. Each level is a separate SELECT.
pub(crate) struct RollupLevel {
    /// The terms that are NULL at this level, with their SQL.
    pub(crate) rolled_up: Vec<(Expr, Sql)>,
    pub(crate) grouped: Vec<Expr>,
    /// The number of scopes in the SELECT itself.
    pub(crate) depth: usize,
}

/// A table that the statement modifies, and that its subqueries therefore must not read.
pub(crate) struct TargetTable {
    pub(crate) id: u32,
    pub(crate) alias: String,
    /// The view through which the table is modified.
    pub(crate) view: Option<Arc<TableDef>>,
    pub(crate) statement: &'static str,
}
