//! Generates schema changes, together with their effects on the model. This module does no I/O.

use node_error_codes::{
    ER_CANT_DROP_FIELD_OR_KEY, ER_DROP_PARTITION_NON_EXISTENT, ER_DUP_ENTRY, ER_DUP_FIELDNAME,
    ER_DUP_KEYNAME, ER_FK_CANNOT_OPEN_PARENT, ER_FK_DUP_NAME, ER_FK_NO_COLUMN_PARENT,
    ER_KEY_COLUMN_DOES_NOT_EXITS, ER_MULTIPLE_DEF_CONST_IN_LIST_PART_ERROR, ER_NO_REFERENCED_ROW_2,
    ER_ONLY_ON_RANGE_LIST_PARTITION, ER_PARTITION_WRONG_VALUES_ERROR, ER_REORG_HASH_ONLY_ON_SAME_NO,
    ER_SAME_NAME_PARTITION, ER_TRUNCATE_ILLEGAL_FK, ER_UNKNOWN_PARTITION,
};

use super::super::random::Random;
use super::model::{Effect, Register};
use super::schema::{COLUMN_FEATURES, Definition, Family, Feature, PARTITIONS, REFERENCES, Table};

/// The value of a feature's register while the table has the feature.
pub(super) const PRESENT: &str = "present";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ChangeKind {
    Rebuild,
    Index,
    UniqueIndex,
    ForeignKey,
    Column,
    Rename,
    Swap,
    Truncate,
    Repartition,
    /// Drops a partition, or adds it again.
    DropPartition,
    TruncatePartition,
}

impl ChangeKind {
    pub(super) const ALL: [ChangeKind; 11] = {
        use ChangeKind::*;
        [
            Rebuild,
            Index,
            UniqueIndex,
            ForeignKey,
            Column,
            Rename,
            Swap,
            Truncate,
            Repartition,
            DropPartition,
            TruncatePartition,
        ]
    };

    pub(super) fn choose(family: Family, random: &mut Random) -> ChangeKind {
        use ChangeKind::*;
        let common = [Rebuild, Index, UniqueIndex, Column, Column, Rename, Swap, Truncate];
        let special: &[ChangeKind] = match family {
            Family::Parent => &[Rebuild, Rebuild],
            Family::Child => &[ForeignKey, ForeignKey, ForeignKey, ForeignKey],
            Family::Partitioned => {
                &[Repartition, DropPartition, DropPartition, TruncatePartition, TruncatePartition]
            }
        };
        *random.pick(&[&common, special].concat())
    }

    /// Returns the errors that a correct server can give, because another session has changed the table since
    /// its definition was read, or because the rows violate a new constraint.
    pub(super) fn expected_errors(self) -> &'static [u16] {
        match self {
            ChangeKind::Rebuild | ChangeKind::Rename | ChangeKind::Swap => &[],
            // A duplicate name, a missing column, a missing object, and duplicate values.
            ChangeKind::Index => &[ER_DUP_KEYNAME, ER_KEY_COLUMN_DOES_NOT_EXITS, ER_CANT_DROP_FIELD_OR_KEY],
            ChangeKind::UniqueIndex => {
                &[ER_DUP_KEYNAME, ER_KEY_COLUMN_DOES_NOT_EXITS, ER_CANT_DROP_FIELD_OR_KEY, ER_DUP_ENTRY]
            }
            ChangeKind::Column => &[ER_DUP_FIELDNAME, ER_CANT_DROP_FIELD_OR_KEY],
            // Also an orphan row, a renamed parent, and another table under the parent's name.
            ChangeKind::ForeignKey => &[
                ER_FK_DUP_NAME,
                ER_KEY_COLUMN_DOES_NOT_EXITS,
                ER_CANT_DROP_FIELD_OR_KEY,
                ER_NO_REFERENCED_ROW_2,
                ER_FK_CANNOT_OPEN_PARENT,
                ER_FK_NO_COLUMN_PARENT,
            ],
            // A foreign key refers to the table.
            ChangeKind::Truncate => &[ER_TRUNCATE_ILLEGAL_FK],
            // The partition is missing or exists already, or the table has hash partitioning.
            ChangeKind::Repartition | ChangeKind::DropPartition | ChangeKind::TruncatePartition => &[
                ER_PARTITION_WRONG_VALUES_ERROR,
                ER_MULTIPLE_DEF_CONST_IN_LIST_PART_ERROR,
                ER_DROP_PARTITION_NON_EXISTENT,
                ER_REORG_HASH_ONLY_ON_SAME_NO,
                ER_ONLY_ON_RANGE_LIST_PARTITION,
                ER_SAME_NAME_PARTITION,
                ER_UNKNOWN_PARTITION,
            ],
        }
    }

    /// Returns whether the statement can succeed on any table that has the name, and changes the model. No
    /// rename may then overlap it.
    pub(super) fn needs_stable_names(self) -> bool {
        matches!(self, ChangeKind::Truncate | ChangeKind::DropPartition)
    }

    pub(super) fn renames(self) -> bool {
        matches!(self, ChangeKind::Rename | ChangeKind::Swap)
    }
}

#[derive(Debug)]
pub(super) struct SchemaChange {
    pub(super) statement: String,
    pub(super) effects: Vec<Effect>,
}

impl SchemaChange {
    /// `name_of` returns the name that another table had most recently. For a rename, it must be current.
    pub(super) fn generate(
        kind: ChangeKind,
        definition: &Definition,
        name_of: &dyn Fn(Table) -> &'static str,
        random: &mut Random,
    ) -> SchemaChange {
        let (t, name) = (definition.table, definition.name);
        let (clauses, effects) = match kind {
            ChangeKind::Rename | ChangeKind::Swap => return rename(kind, t, name_of, random),
            ChangeKind::Truncate => {
                return SchemaChange { statement: format!("TRUNCATE {name}"), effects: erase(t, 0..t.rows) };
            }
            ChangeKind::Rebuild => (random.pick(&["FORCE", "ENGINE = InnoDB"]).to_string(), Vec::new()),
            ChangeKind::Index => toggle(definition, &[Feature::VersionIndex], name_of, random),
            ChangeKind::UniqueIndex => toggle(definition, &[Feature::UniqueIndex], name_of, random),
            ChangeKind::Column => toggle(definition, &[*random.pick(&COLUMN_FEATURES)], name_of, random),
            ChangeKind::ForeignKey => {
                let keys = REFERENCES.map(Feature::ForeignKey);
                let chosen = if random.percent_chance(90) { &keys[..] } else { &[*random.pick(&keys)] };
                toggle(definition, chosen, name_of, random)
            }
            ChangeKind::Repartition => repartition(definition, random),
            ChangeKind::DropPartition => drop_or_add_partition(definition, random),
            ChangeKind::TruncatePartition => {
                let number = random.below(PARTITIONS);
                (format!("TRUNCATE PARTITION {t}_part{number}"), erase(t, t.ids_in_partition(number)))
            }
        };
        SchemaChange { statement: format!("ALTER TABLE {name} {clauses}"), effects }
    }
}

pub(super) fn set_feature(table: Table, feature: Feature, is_present: bool) -> Effect {
    (table, Register::Feature(feature), is_present.then(|| PRESENT.to_owned()))
}

pub(super) fn set_name(table: Table, name: &str) -> Effect {
    (table, Register::Name, Some(name.to_owned()))
}

fn erase(table: Table, ids: impl Iterator<Item = u64>) -> Vec<Effect> {
    ids.map(|id| (table, Register::Row(id), None)).collect()
}

/// Removes the features that the table has. If it has none of them, adds them all.
fn toggle(
    definition: &Definition,
    features: &[Feature],
    name_of: &dyn Fn(Table) -> &'static str,
    random: &mut Random,
) -> (String, Vec<Effect>) {
    let t = definition.table;
    let adds = !features.iter().any(|feature| definition.has(*feature));
    // Two foreign keys get different parents, in either order, so that statements can wait for each other.
    let mut parents = Family::Parent.tables();
    parents.rotate_left(random.index(2));
    let (mut clauses, mut effects) = (Vec::new(), Vec::new());
    for (feature, parent) in features.iter().zip(parents).filter(|(one, _)| adds || definition.has(**one)) {
        let (add, remove) = feature_clauses(t, *feature, (parent, name_of(parent)));
        clauses.push(if adds { add } else { remove });
        effects.push(set_feature(t, *feature, adds));
    }
    if random.percent_chance(10) {
        clauses.push("FORCE".to_owned());
    }
    (clauses.join(", "), effects)
}

/// Returns the clauses that add and remove a feature.
fn feature_clauses(t: Table, feature: Feature, (parent, parent_name): (Table, &str)) -> (String, String) {
    match feature {
        Feature::VersionIndex => {
            (format!("ADD INDEX {t}_by_version ({t}_version)"), format!("DROP INDEX {t}_by_version"))
        }
        Feature::UniqueIndex => {
            // A unique key must include the column that selects the partition.
            let id = if t.family == Family::Partitioned { format!(", {t}_id") } else { String::new() };
            (format!("ADD UNIQUE {t}_by_code ({t}_code{id})"), format!("DROP INDEX {t}_by_code"))
        }
        Feature::ForeignKey(column) => (
            format!(
                "ADD CONSTRAINT {t}_fk_{column} FOREIGN KEY ({t}_{column}) REFERENCES {parent_name} ({parent}_id)"
            ),
            format!("DROP FOREIGN KEY {t}_fk_{column}"),
        ),
        Feature::DecimalVersion => (
            format!("MODIFY {t}_version DECIMAL(20) NOT NULL"),
            format!("MODIFY {t}_version BIGINT NOT NULL"),
        ),
        Feature::WideCode => {
            (format!("MODIFY {t}_code VARCHAR(60) NOT NULL"), format!("MODIFY {t}_code VARCHAR(30) NOT NULL"))
        }
        Feature::ExtraColumn => {
            (format!("ADD {t}_extra INT NOT NULL DEFAULT 7 AFTER {t}_id"), format!("DROP COLUMN {t}_extra"))
        }
        Feature::VirtualColumn => {
            (format!("ADD {t}_next BIGINT AS ({t}_version + 1) VIRTUAL"), format!("DROP COLUMN {t}_next"))
        }
        Feature::ReferenceIndex(_) | Feature::Partition(_) => unreachable!("{feature:?} is not toggled"),
    }
}

fn rename(
    kind: ChangeKind,
    table: Table,
    name_of: &dyn Fn(Table) -> &'static str,
    random: &mut Random,
) -> SchemaChange {
    let (name, mut others) = (name_of(table), table.family.tables());
    let is_free = |name: &&&str| others.iter().all(|other| name_of(*other) != **name);
    let free = table.family.names().iter().find(is_free).expect("a family has more names than tables");
    if kind == ChangeKind::Rename {
        let statement = match random.below(3) {
            0 => format!("RENAME TABLE {name} TO {free}"),
            1 => format!("ALTER TABLE {name} RENAME TO {free}"),
            _ => format!("ALTER TABLE {name} FORCE, RENAME TO {free}"),
        };
        return SchemaChange { statement, effects: vec![set_name(table, free)] };
    }
    others.retain(|other| *other != table);
    let other = *random.pick(&others);
    let other_name = name_of(other);
    SchemaChange {
        statement: format!("RENAME TABLE {name} TO {free}, {other_name} TO {name}, {free} TO {other_name}"),
        effects: vec![set_name(table, other_name), set_name(other, name)],
    }
}

fn repartition(definition: &Definition, random: &mut Random) -> (String, Vec<Effect>) {
    let t = definition.table;
    let set_all =
        |is_list| (0..PARTITIONS).map(|one| set_feature(t, Feature::Partition(one), is_list)).collect();
    match if definition.has(Feature::Partition(0)) { random.below(3) } else { 0 } {
        0 => (t.list_partitioning(), set_all(true)),
        1 => (format!("PARTITION BY HASH ({t}_id) PARTITIONS 3"), set_all(false)),
        _ => (format!("REORGANIZE PARTITION {t}_part0 INTO ({})", t.partition(0)), Vec::new()),
    }
}

/// Partition 0 is never dropped, because a table must keep one.
fn drop_or_add_partition(definition: &Definition, random: &mut Random) -> (String, Vec<Effect>) {
    let t = definition.table;
    if !definition.has(Feature::Partition(0)) {
        return repartition(definition, random);
    }
    if let Some(number) = (1..PARTITIONS).find(|number| !definition.has(Feature::Partition(*number))) {
        let added = set_feature(t, Feature::Partition(number), true);
        return (format!("ADD PARTITION ({})", t.partition(number)), vec![added]);
    }
    let number = random.between(1, PARTITIONS - 1);
    let mut effects = erase(t, t.ids_in_partition(number));
    effects.push(set_feature(t, Feature::Partition(number), false));
    (format!("DROP PARTITION {t}_part{number}"), effects)
}
