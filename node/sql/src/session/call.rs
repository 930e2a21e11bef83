//! CALL: a procedure's statements are the session's own, one after the other.

use std::sync::Arc;

use node_sql_catalog::catalog::{Catalog, Mode};
use node_sql_catalog::context::Context;
use node_sql_catalog::plan::{Call, Query, Statement, Target, Translated};
use node_sql_catalog::program::{Compiled, Piece, Program};
use node_sql_frontend::translate_piece;
use node_sql_types::error::{Again, SqlResult};
use node_sql_types::types::{ColumnMeta, ColumnType, Value};

use super::{Completion, ResultSink, Session};
use crate::connection::{BindValues, with_translation};
use crate::interpreter;
use crate::interpreter::Runner;
use crate::stored_programs::procedure;

/// Runs a procedure's statements; the client gets the rows of its queries.
struct Calling<'a> {
    session: &'a mut Session,
    sink: &'a mut dyn ResultSink,
}

/// Takes the results of statements that the client hears nothing of.
pub(super) struct Silent;

impl ResultSink for Silent {
    fn columns(&mut self, _: &[ColumnMeta]) -> SqlResult<()> {
        Ok(())
    }
    fn row(&mut self, _: &[Value]) -> SqlResult<()> {
        Ok(())
    }
    fn done(&mut self, _: &Completion) -> SqlResult<()> {
        Ok(())
    }
}

/// Passes rows on, but not that a statement without any is done: the client hears that of the CALL.
struct Rows<'a> {
    sink: &'a mut dyn ResultSink,
    begun: bool,
}

impl ResultSink for Rows<'_> {
    fn columns(&mut self, columns: &[ColumnMeta]) -> SqlResult<()> {
        self.begun = true;
        self.sink.columns(columns)
    }
    fn row(&mut self, values: &[Value]) -> SqlResult<()> {
        self.sink.row(values)
    }
    fn done(&mut self, completion: &Completion) -> SqlResult<()> {
        if std::mem::take(&mut self.begun) { self.sink.done(completion) } else { Ok(()) }
    }
}

impl Runner for Calling<'_> {
    fn translate(&mut self, program: &Program, piece: &Piece) -> SqlResult<Arc<Translated>> {
        let version = self.session.store.catalog_version();
        self.session.catalog_at_plan = version;
        let view = self.session.view();
        piece.planned(self.session.context.shared_version(version), || {
            with_translation(&self.session.context, &view, |ctx| translate_piece(program, piece, ctx))
        })
    }
    fn read(
        &mut self,
        query: &Query,
        values: BindValues<'_>,
        each: &mut dyn FnMut(&[Value]) -> SqlResult<()>,
    ) -> SqlResult<u64> {
        self.session.read(query, values, each)
    }
    fn run(&mut self, statement: &Statement, values: BindValues<'_>) -> SqlResult<()> {
        match statement {
            Statement::Query(_) | Statement::Show(_) | Statement::Explain(_) => {
                self.session.carry_out(statement, values, self.sink)
            }
            Statement::Execute { .. } => {
                self.session.carry_out(statement, values, &mut Rows { sink: self.sink, begun: false })
            }
            _ => self.session.carry_out(statement, values, &mut Silent),
        }
    }
    fn prepare_again(&mut self, why: Again) -> SqlResult<()> {
        self.session.prepare_again(why)
    }
    fn procedure(&mut self, database: &str, name: &str) -> SqlResult<Arc<Compiled>> {
        procedure(&self.session.view(), database, name)
    }
    fn context(&self) -> &Context {
        &self.session.context
    }
}

impl Session {
    pub(super) fn call(
        &mut self,
        call: &Call,
        values: BindValues<'_>,
        sink: &mut dyn ResultSink,
    ) -> SqlResult<()> {
        let outs = interpreter::call(call, values, &mut Calling { session: self, sink })?;
        let types = self.view().routine(&call.database, &call.name, false)?;
        let types = types.iter().flat_map(|called| &called.routine.parameters);
        let given: Vec<_> = types.filter(|one| one.mode != Mode::In).collect();
        let types: Vec<&ColumnType> = given.iter().map(|one| &one.ty).collect();
        let of_client = |(_, (target, value)): (_, &(Target, Value))| match target {
            Target::Parameter(_) => Some(value.clone()),
            _ => None,
        };
        let values: Vec<Value> = given.iter().zip(&outs).filter_map(of_client).collect();
        let columns =
            given.iter().zip(&outs).filter(|(_, (target, _))| matches!(target, Target::Parameter(_)));
        let columns = columns.map(|(one, _)| ColumnMeta::expression(one.name.clone(), one.ty.clone()));
        let columns: Vec<ColumnMeta> = columns.collect();
        self.assign(outs, &types)?;
        if columns.is_empty() { Ok(()) } else { sink.out_parameters(&columns, &values, &self.completion()) }
    }

    /// Runs a statement of stored programs that stands alone.
    pub(super) fn run_program(&mut self, program: &Program, sink: &mut dyn ResultSink) -> SqlResult<()> {
        interpreter::run(program, &mut Vec::new(), &mut Calling { session: self, sink }).map(drop)
    }

    /// Gives user variables values of such types. (Those of programs are theirs.)
    pub(super) fn assign(
        &self,
        values: impl IntoIterator<Item = (Target, Value)>,
        types: &[&ColumnType],
    ) -> SqlResult<()> {
        let mut session = self.context.session.lock();
        for (place, (target, value)) in values.into_iter().enumerate() {
            if let Target::User(name) = target {
                let decimal = matches!(types.get(place), Some(ColumnType::Decimal { .. }));
                session.set_user_variable(&name, value, decimal)?;
            }
        }
        Ok(())
    }
}
