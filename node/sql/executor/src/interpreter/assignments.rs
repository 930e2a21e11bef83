//! Assignments to the variables of a stored program.

use std::mem::discriminant;
use std::rc::Rc;
use std::sync::Arc;

use node_sql_catalog::plan::{AssignmentTarget, Query, SetItem, SetValue, Statement};
use node_sql_catalog::schema::stored_program::convert_for_variable;
use node_sql_catalog::session::user_variable_type::UserVariableType;
use node_sql_parser::stored_program::{FragmentTarget, LocalVariable, SqlFragment};
use node_sql_types::error::{SqlError, SqlResult, WarningLevel};
use node_sql_types::schema::ColumnDef;
use node_sql_types::types::{ColumnType, Value};

use super::{Interpreter, bind_locals, no_data_condition};
use crate::found_rows::found_rows;

/// Expressions that coerce a value for a variable, for FETCH and OUT parameters, whose types are known only at run time.
#[derive(Default)]
pub(super) struct Conversions(Vec<Rc<SqlFragment>>);

impl Conversions {
    /// Returns an expression that reads a value of type `from` in the variable's own slot.
    fn get(&mut self, slot: usize, from: &ColumnType) -> Rc<SqlFragment> {
        let is_same = |source: &LocalVariable| source.slot == slot && source.column.ty == *from;
        if let Some(known) = self.0.iter().find(|known| is_same(&known.locals[0])) {
            return known.clone();
        }
        let column = Arc::new(ColumnDef::new("v", from.clone()));
        let locals = Arc::new(vec![LocalVariable { name: "v".to_owned(), slot, column }]);
        let conversion = Rc::new(
            SqlFragment::new("SELECT v".to_owned(), locals).assigned_to(FragmentTarget::Variable(slot)),
        );
        self.0.push(conversion.clone());
        conversion
    }
}

/// Returns whether a variable of type `to` could misread a value without knowing that its type is `from`.
fn needs_coercion(from: &ColumnType, to: &ColumnType) -> bool {
    use ColumnType::{Char, Decimal, Double, Float, Int, Text, VarChar};
    match (from, to) {
        (Int { .. } | Double { .. } | Char { .. } | VarChar { .. } | Text { .. }, _)
        | (Decimal { .. }, Double { .. } | Float { .. } | Int { unsigned: false, .. } | VarChar { .. }) => {
            false
        }
        _ => discriminant(from) != discriminant(to),
    }
}

impl Interpreter<'_, '_> {
    /// Executes SELECT … INTO. The first row is assigned even if a second one makes the statement fail.
    pub(super) fn select_into(&mut self, query: &Query, targets: &[AssignmentTarget]) -> SqlResult<()> {
        let mut first = None;
        let mut keep_first = |row: &[Value]| {
            if first.is_some() {
                return Err(SqlError::too_many_rows());
            }
            first = Some(row.to_vec());
            Ok(())
        };
        let mut read = |run: &mut Self| run.runner.read(query, bind_locals(run.locals), &mut keep_first);
        let count = match targets.iter().any(|target| matches!(target, AssignmentTarget::Local(_))) {
            true => self.with_strict_mode(read),
            false => read(self),
        };
        let count = count.map(|count| found_rows(query, bind_locals(self.locals), count));
        let is_found = first.is_some();
        if count.is_ok() || count.as_ref().is_err_and(|error| error.code == SqlError::too_many_rows().code) {
            for ((target, value), column) in
                targets.iter().zip(first.unwrap_or_default()).zip(query.columns.iter())
            {
                self.set_typed(target, value, (&column.ty).into())?;
            }
        }
        let count = count?;
        let mut session = self.runner.context().session.lock();
        (session.row_count, session.found_rows) = (is_found.into(), count);
        if !is_found {
            session.add_condition(WarningLevel::Warning, &no_data_condition());
        }
        Ok(())
    }

    pub(super) fn set_item(&mut self, item: &SetItem) -> SqlResult<()> {
        match item {
            SetItem::Local { target, value } => {
                let value = match value {
                    SetValue::Constant(value) => Ok(value.clone()),
                    SetValue::Default => Ok(Value::Null),
                    SetValue::Expression(query) => self.with_strict_mode(|run| run.query_single_value(query)),
                };
                match target {
                    AssignmentTarget::Local(slot) => self.assign(*slot, value),
                    _ => self.set(target, value?),
                }
            }
            other => self.runner.run(&Statement::Set(vec![other.clone()]), bind_locals(self.locals)),
        }
    }

    pub(super) fn set(&mut self, target: &AssignmentTarget, value: Value) -> SqlResult<()> {
        self.set_typed(target, value, UserVariableType::default())
    }

    pub(super) fn set_typed(
        &mut self,
        target: &AssignmentTarget,
        value: Value,
        ty: UserVariableType,
    ) -> SqlResult<()> {
        match target {
            AssignmentTarget::Local(slot) => self.assign(*slot, Ok(value)),
            AssignmentTarget::Parameter(_) => {
                Err(SqlError::internal("a statement parameter cannot be assigned inside a stored program"))
            }
            AssignmentTarget::User(name) => {
                self.runner.context().session.lock().set_user_variable(name, value, ty)
            }
        }
    }

    /// Assigns a value that has not been coerced for the variable's type.
    pub(super) fn convert_and_assign(
        &mut self,
        slot: usize,
        value: Value,
        from: &ColumnType,
    ) -> SqlResult<()> {
        if !needs_coercion(from, &self.program.variables[slot].ty) {
            return self.assign(slot, Ok(value));
        }
        let conversion = self.conversions.get(slot, from);
        let before = std::mem::replace(&mut self.locals[slot], value);
        let value = self.with_strict_mode(|run| run.evaluate(&conversion));
        self.locals[slot] = before;
        self.assign(slot, value)
    }

    /// Assigns the result of an expression. After an error, a variable is NULL and a column of NEW is unchanged.
    pub(super) fn assign(&mut self, slot: usize, value: SqlResult<Value>) -> SqlResult<()> {
        let value =
            value.and_then(|value| convert_for_variable(self.program, slot, value, self.runner.context()));
        self.locals[slot] = value.inspect_err(|error| {
            if error.retry_reason().is_none() && !self.program.is_trigger_column(slot) {
                self.locals[slot] = Value::Null;
            }
        })?;
        Ok(())
    }
}
