//! The clauses of ALTER TABLE.

use node_sql_types::collation::Collation;
use node_sql_types::schema::partitions::{Partition, Partitioning};
use node_sql_types::schema::{CheckConstraint, ColumnDef, ColumnDefault, ForeignKey, TableName};

/// An index specification that refers to columns by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexSpec {
    /// `None` means that a name is generated. The primary key is named `PRIMARY`.
    pub name: Option<String>,
    /// Names of columns, with prefix lengths.
    pub columns: Vec<(String, Option<u32>)>,
    /// Which columns were declared DESC; see `node_tables::definition::IndexDef::descending`.
    pub descending: Vec<bool>,
    pub unique: bool,
    pub primary: bool,
    pub fulltext: bool,
    pub spatial: bool,
    pub ngram: bool,
    pub invisible: bool,
    /// Whether the index is created implicitly for a foreign key; see
    /// `node_tables::definition::IndexDef::generated`.
    pub generated: bool,
    /// Whether the index was declared USING BTREE; see `node_tables::definition::IndexDef::btree`.
    pub btree: bool,
    pub comment: String,
}

/// The position of an added or modified column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnPosition {
    /// No position was given: ADD COLUMN appends the column, and MODIFY leaves it where it is.
    Default,
    First,
    After(String),
}

/// A partitioning operation of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum PartitionChange {
    Repartition(Box<Partitioning>),
    /// REMOVE PARTITIONING.
    Remove,
    Add(Vec<Partition>),
    /// `ADD PARTITION PARTITIONS n`.
    AddCount(usize),
    Drop(Vec<String>),
    /// TRUNCATE PARTITION with these partition names. An empty list means ALL.
    Truncate(Vec<String>),
    Reorganize(Vec<String>, Vec<Partition>),
    Coalesce(usize),
    /// EXCHANGE PARTITION … WITH TABLE. The parser leaves the database empty if the statement names none.
    Exchange {
        partition: String,
        table: TableName,
    },
    /// Rebuilds partitions. This has no effect, because partitioning does not affect how rows are stored.
    Rebuild,
}

/// A column of ALTER TABLE … ORDER BY.
#[derive(Clone, Debug)]
pub struct SortColumn {
    pub name: String,
    pub descending: bool,
}

/// One clause of ALTER TABLE.
#[derive(Clone, Debug)]
pub enum AlterAction {
    AddColumn(ColumnDef, ColumnPosition),
    DropColumn {
        name: String,
    },
    /// MODIFY and CHANGE COLUMN.
    ModifyColumn {
        old_name: String,
        column: ColumnDef,
        position: ColumnPosition,
    },
    RenameColumn {
        old_name: String,
        new_name: String,
    },
    /// ALTER COLUMN SET DEFAULT, or DROP DEFAULT if `default` is `None`.
    SetDefault {
        column: String,
        default: Option<ColumnDefault>,
    },
    /// ALTER COLUMN … SET VISIBLE or INVISIBLE.
    SetColumnVisibility {
        column: String,
        invisible: bool,
    },
    /// ADD INDEX / UNIQUE / PRIMARY KEY, CREATE INDEX.
    AddIndex(IndexSpec),
    /// DROP INDEX / KEY / PRIMARY KEY (by the name `PRIMARY`).
    DropIndex {
        name: String,
        if_exists: bool,
    },
    RenameIndex {
        old_name: String,
        new_name: String,
    },
    /// ALTER INDEX … VISIBLE or INVISIBLE.
    SetIndexVisibility {
        name: String,
        invisible: bool,
    },
    /// RENAME TO.
    RenameTable(TableName),
    /// `AUTO_INCREMENT = n`.
    AutoIncrement(u64),
    /// `COMMENT = '…'`.
    Comment(String),
    /// Sets table options that are only displayed, such as `ROW_FORMAT` ([`TableDef::options`]). An empty
    /// value removes the option.
    Options(Vec<(String, String)>),
    /// Sets the default collation for columns added later.
    Collation(Collation),
    AddForeignKey(ForeignKey),
    DropForeignKey(String),
    /// ADD CHECK. An unnamed constraint gets a generated name.
    AddCheck(CheckConstraint),
    /// DROP CHECK, or DROP CONSTRAINT for a constraint of any type.
    DropConstraint {
        name: String,
        check: bool,
    },
    /// ALTER CHECK … [NOT] ENFORCED.
    EnforceCheck {
        name: String,
        enforced: bool,
    },
    /// PARTITION BY, ADD PARTITION and other partitioning clauses.
    Partitions(PartitionChange),
    /// The uppercase value of `ALGORITHM =`.
    Algorithm(&'static str),
    /// The uppercase value of `LOCK =`.
    LockOption(&'static str),
    /// `ORDER BY`: rebuilds a table without a key with its rows in this order.
    OrderBy(Vec<SortColumn>),
    /// `FORCE`: rebuilds the table.
    Force,
    /// A clause that has no effect here, such as `ENABLE KEYS`.
    NoOp,
}
