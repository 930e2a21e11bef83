//! The tables of the random DDL workload. This module does no I/O.
//!
//! Renames move the tables of a family between the family's names. The names of a table's columns, indexes and
//! partitions start with its tag, so a statement that mentions one of them fails on any other table. The model
//! therefore knows which table a statement has changed, even if the statement raced a rename.

use std::fmt;

pub(super) const DATABASE: &str = "check_ddl";
pub(super) const PARTITIONS: u64 = 4;
/// The writers change every row whose ID is a multiple of this number, which reaches all partitions. The other
/// rows change only when they are truncated and loaded again, so a foreign key can refer to them.
pub(super) const HOT_ROW_STEP: u64 = 5;
/// Foreign keys refer to IDs below this number.
const REFERENCED_ROWS: u64 = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Family {
    Parent,
    Child,
    Partitioned,
}

impl Family {
    /// Returns one more name than the family has tables.
    pub(super) fn names(self) -> &'static [&'static str] {
        match self {
            Family::Parent => &["parent_a", "parent_b", "parent_c"],
            Family::Child => &["child_a", "child_b", "child_c", "child_d"],
            Family::Partitioned => &["partitioned_a", "partitioned_b", "partitioned_c"],
        }
    }

    pub(super) fn tables(self) -> Vec<Table> {
        TABLES.into_iter().filter(|table| table.family == self).collect()
    }
}

/// A table, whatever name it has. It is displayed as its tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Table {
    pub(super) family: Family,
    pub(super) number: usize,
    /// The IDs of the rows are below this number.
    pub(super) rows: u64,
}

/// A table or index with at least 1,000 keys is dropped with a dead range marker, and a smaller one key by key.
pub(super) const TABLES: [Table; 7] = [
    Table { family: Family::Parent, number: 0, rows: 1_100 },
    Table { family: Family::Parent, number: 1, rows: 600 },
    Table { family: Family::Child, number: 0, rows: 1_200 },
    Table { family: Family::Child, number: 1, rows: 1_200 },
    Table { family: Family::Child, number: 2, rows: 300 },
    Table { family: Family::Partitioned, number: 0, rows: 1_200 },
    Table { family: Family::Partitioned, number: 1, rows: 100 },
];

impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", ["p", "c", "s"][self.family as usize], self.number)
    }
}

impl Table {
    pub(super) fn first_name(self) -> &'static str {
        self.family.names()[self.number]
    }

    /// Returns the CREATE TABLE statement and the features that it creates.
    pub(super) fn create(self) -> (String, Vec<Feature>) {
        let (t, name) = (self, self.first_name());
        let columns = format!(
            "{t}_id INT PRIMARY KEY, {t}_x INT NOT NULL, {t}_y INT NOT NULL, {t}_version BIGINT NOT NULL, \
             {t}_code VARCHAR(30) NOT NULL"
        );
        let (keys, options, features) = match self.family {
            Family::Parent => (String::new(), String::new(), Vec::new()),
            Family::Child => (
                format!(", KEY {t}_by_x ({t}_x), KEY {t}_by_y ({t}_y)"),
                String::new(),
                REFERENCES.map(Feature::ReferenceIndex).into(),
            ),
            Family::Partitioned => {
                (String::new(), self.list_partitioning(), (0..PARTITIONS).map(Feature::Partition).collect())
            }
        };
        (format!("CREATE TABLE {name} ({columns}{keys}) {options}"), features)
    }

    /// Returns the columns in the order of [`RowValues`].
    pub(super) fn columns(self) -> String {
        format!("{self}_id, {self}_x, {self}_y, {self}_version, {self}_code")
    }

    /// With list partitioning, a row's partition does not depend on which other partitions exist.
    pub(super) fn list_partitioning(self) -> String {
        let partitions: Vec<String> = (0..PARTITIONS).map(|number| self.partition(number)).collect();
        format!("PARTITION BY LIST ({self}_id MOD {PARTITIONS}) ({})", partitions.join(", "))
    }

    pub(super) fn partition(self, number: u64) -> String {
        format!("PARTITION {self}_part{number} VALUES IN ({number})")
    }

    pub(super) fn ids_in_partition(self, number: u64) -> impl Iterator<Item = u64> {
        (0..self.rows).filter(move |id| id % PARTITIONS == number)
    }
}

/// The columns that can have a foreign key.
pub(super) const REFERENCES: [char; 2] = ['x', 'y'];

/// A part of a definition that is either present or absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    VersionIndex,
    UniqueIndex,
    ReferenceIndex(char),
    ForeignKey(char),
    DecimalVersion,
    WideCode,
    ExtraColumn,
    VirtualColumn,
    Partition(u64),
}

pub(super) const COLUMN_FEATURES: [Feature; 4] =
    [Feature::DecimalVersion, Feature::WideCode, Feature::ExtraColumn, Feature::VirtualColumn];

impl Feature {
    pub(super) fn all() -> impl Iterator<Item = Feature> {
        [Feature::VersionIndex, Feature::UniqueIndex]
            .into_iter()
            .chain(REFERENCES.map(Feature::ReferenceIndex))
            .chain(REFERENCES.map(Feature::ForeignKey))
            .chain(COLUMN_FEATURES)
            .chain((0..PARTITIONS).map(Feature::Partition))
    }

    /// Returns the text by which SHOW CREATE TABLE reveals the feature.
    pub(super) fn marker(self, t: Table) -> String {
        match self {
            Feature::VersionIndex => format!("KEY `{t}_by_version`"),
            Feature::UniqueIndex => format!("UNIQUE KEY `{t}_by_code`"),
            Feature::ReferenceIndex(column) => format!("KEY `{t}_by_{column}`"),
            Feature::ForeignKey(column) => format!("CONSTRAINT `{t}_fk_{column}`"),
            Feature::DecimalVersion => format!("`{t}_version` decimal"),
            Feature::WideCode => format!("`{t}_code` varchar(60)"),
            Feature::ExtraColumn => format!("`{t}_extra` int"),
            Feature::VirtualColumn => format!("`{t}_next` bigint"),
            Feature::Partition(number) => format!("{t}_part{number}"),
        }
    }

    /// Returns the name of the index, if the feature is one.
    pub(super) fn index_name(self, t: Table) -> Option<String> {
        match self {
            Feature::VersionIndex => Some(format!("{t}_by_version")),
            Feature::UniqueIndex => Some(format!("{t}_by_code")),
            Feature::ReferenceIndex(column) => Some(format!("{t}_by_{column}")),
            _ => None,
        }
    }

    /// Returns clauses that select every row by means of the feature.
    pub(super) fn selection(self, t: Table) -> Option<String> {
        match self {
            Feature::VersionIndex => Some(format!("WHERE {t}_version >= 0 ORDER BY {t}_version")),
            Feature::UniqueIndex => Some(format!("WHERE {t}_code >= '' ORDER BY {t}_code")),
            Feature::ReferenceIndex(column) => Some(format!("WHERE {t}_{column} >= 0 ORDER BY {t}_{column}")),
            Feature::ExtraColumn => Some(format!("WHERE {t}_extra = 7")),
            Feature::VirtualColumn => Some(format!("WHERE {t}_next = {t}_version + 1")),
            _ => None,
        }
    }
}

/// A table's name and its text in SHOW CREATE TABLE.
#[derive(Clone, Debug)]
pub(super) struct Definition {
    pub(super) table: Table,
    pub(super) name: &'static str,
    pub(super) text: String,
}

impl Definition {
    pub(super) fn has(&self, feature: Feature) -> bool {
        self.count(feature) > 0
    }

    pub(super) fn count(&self, feature: Feature) -> usize {
        self.text.matches(&feature.marker(self.table)).count()
    }
}

/// The values of a row. No two writes have the same version.
#[derive(Clone, Debug)]
pub(super) struct RowValues {
    pub(super) id: u64,
    pub(super) x: u64,
    pub(super) y: u64,
    pub(super) version: u64,
    pub(super) code: String,
}

impl RowValues {
    /// Returns a row that satisfies every constraint.
    pub(super) fn new(id: u64, version: u64) -> RowValues {
        let parent = |number: u64| number * HOT_ROW_STEP % REFERENCED_ROWS + 1;
        RowValues { id, x: parent(id + version), y: parent(id), version, code: format!("v{version}-{id}") }
    }

    /// Returns the values as the model stores them.
    pub(super) fn text(&self) -> String {
        format!("{}, {}, {}, {}, {}", self.id, self.x, self.y, self.version, self.code)
    }

    pub(super) fn parameters(&self) -> Vec<mysql::Value> {
        vec![self.id.into(), self.x.into(), self.y.into(), self.version.into(), self.code.as_str().into()]
    }
}
