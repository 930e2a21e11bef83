//! Facts about a query that SQLite does not pass to a table scan.
//!
//! A hint travels as an always-true condition on the hidden row key: `_k > hint` for a [`RangeHint`], and `_k <> hint`
//! for the others. A scan may ignore it, because the query keeps all of its own conditions.

use node_sql_types::types::Value;
use node_tables::encoding::{push_values, read_values};
use serde::{Deserialize, Serialize};

/// Says that a query needs one row of each group, or the rows with the smallest and largest value of a column. The
/// hint is a JSON literal, so that the planner can read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupHint {
    pub group_columns: Vec<usize>,
    /// The argument of MIN and MAX.
    pub extreme_column: Option<usize>,
    /// Whether the query has no groups and needs only the smallest value.
    pub is_only_minimum: bool,
    /// The number of comparisons in WHERE. A scan may skip rows only if it enforces all of them.
    pub comparisons: usize,
}

/// A comparison in one branch of a condition's disjunctive normal form.
pub struct KeysetComparison {
    pub branch: i64,
    pub column: usize,
    /// `=`, `<`, `<=`, `>` or `>=`.
    pub operator: String,
    pub value: Value,
}

/// The catalog's table ID, with which no row key starts.
const PACKED_PREFIX: [u8; 4] = [0; 4];

/// Packs the arguments of the SQL function `scan_hint`.
pub fn pack_hint(fields: &[Value]) -> Vec<u8> {
    let mut packed = PACKED_PREFIX.to_vec();
    push_values(fields, &mut packed);
    packed
}

fn unpack_hint(packed: &[u8]) -> Option<Vec<Value>> {
    read_values(packed.strip_prefix(&PACKED_PREFIX)?)
}

impl KeysetComparison {
    /// Reads the four fields of each comparison.
    pub fn unpack(packed: &[u8]) -> Option<Vec<Self>> {
        let comparison = |fields: &[Value]| {
            let [Value::Int(branch), Value::Int(column), Value::Text(operator), value] = fields else {
                return None;
            };
            Some(Self {
                branch: *branch,
                column: usize::try_from(*column).ok()?,
                operator: operator.clone(),
                value: value.clone(),
            })
        };
        unpack_hint(packed)?.chunks(4).map(comparison).collect()
    }

    pub fn is_strict(&self) -> bool {
        !self.operator.contains('=')
    }
}

/// A condition on the columns of one table. Each `value` is a position in [`RangeHint::values`].
#[derive(Serialize, Deserialize)]
pub enum RangeCondition {
    And(Vec<Self>),
    Or(Vec<Self>),
    /// Holds for all rows if the value is 1, and for none otherwise.
    Constant {
        value: usize,
    },
    IsNull {
        column: usize,
    },
    IsNotNull {
        column: usize,
    },
    Equal {
        column: usize,
        value: usize,
    },
    Less {
        column: usize,
        value: usize,
        or_equal: bool,
    },
    Greater {
        column: usize,
        value: usize,
        or_equal: bool,
    },
}

/// A condition that WHERE implies, from which a locking scan computes index ranges when it starts.
pub struct RangeHint {
    pub condition: RangeCondition,
    pub values: Vec<Value>,
}

impl RangeHint {
    /// Decodes a result of [`pack_hint`], whose fields are the compared values and then the condition as JSON.
    pub fn unpack(packed: &[u8]) -> Option<Self> {
        let mut values = unpack_hint(packed)?;
        Some(Self { condition: serde_json::from_str(&values.pop()?.text()).ok()?, values })
    }
}
