//! The table of all built-in functions, each with its signature and the code that binds its calls.

use std::collections::HashMap;
use std::sync::OnceLock;

use node_sql_functions::{
    MaxResultLength, Property, ReturnType, Signature, Volatility, declared_names, signatures,
};
use node_sql_parser::ast::{Expr, ExprKind, FunctionCall};
use node_sql_parser::functions::{AggregateOrWindowKind, is_boolean_syntax};
use node_sql_types::error::SqlResult;

use super::{MISC_FUNCTIONS, control_flow, json, numbers, strings, temporal};
use crate::binder::Binder;
use crate::expression::aggregates;
use crate::expression::typed_expr::TypedExpr;

type BindCallFn = fn(&mut Binder<'_>, &FunctionCall) -> SqlResult<TypedExpr>;

/// A built-in function whose binding depends on more than its signature.
pub(crate) struct CustomFunction {
    /// The text of the signature, or only the names if [`node_sql_functions`] declares it.
    declaration: &'static str,
    bind: BindCallFn,
    length: Option<MaxResultLength>,
}

pub(crate) const fn custom(declaration: &'static str, bind: BindCallFn) -> CustomFunction {
    CustomFunction { declaration, bind, length: None }
}

impl CustomFunction {
    pub(crate) const fn length(mut self, length: MaxResultLength) -> Self {
        self.length = Some(length);
        self
    }
    /// Gives an integer result the display length of the longest operand.
    pub(crate) const fn length_of_longest_operand(self) -> Self {
        self.length(MaxResultLength::IntegerFn(|operands| {
            operands.iter().map(|operand| operand.characters).max()
        }))
    }
    pub(crate) const fn length_of_first_operand(self) -> Self {
        self.length(MaxResultLength::IntegerFn(|operands| Some(operands.first()?.characters)))
    }

    fn signature(&self, name: &str) -> Signature {
        let declared = signatures().get(name).cloned();
        let mut signature = match self.declaration.contains('(') {
            true => Signature::parse(self.declaration).filter(|_| declared.is_none()),
            false => declared,
        }
        .expect("a built-in function has exactly one well-formed signature");
        signature.metadata.length = self.length.unwrap_or(signature.metadata.length);
        signature
    }
}

pub(super) struct Builtin {
    pub(super) signature: Signature,
    pub(super) bind: BindCallFn,
}

/// Returns the built-in functions by lower-case name.
pub(super) fn builtins() -> &'static HashMap<&'static str, Builtin> {
    static ALL: OnceLock<HashMap<&'static str, Builtin>> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all = HashMap::new();
        for (name, signature) in signatures() {
            let bind: BindCallFn = |binder, call| binder.bind_plain_call(call);
            all.insert(*name, Builtin { signature: signature.clone(), bind });
        }
        let tables = [
            aggregates::FUNCTIONS,
            control_flow::FUNCTIONS,
            json::FUNCTIONS,
            numbers::FUNCTIONS,
            strings::FUNCTIONS,
            temporal::FUNCTIONS,
            MISC_FUNCTIONS,
        ];
        for function in tables.into_iter().flatten() {
            for name in declared_names(function.declaration) {
                all.insert(name, Builtin { signature: function.signature(name), bind: function.bind });
            }
        }
        all
    })
}

/// Returns the signature of the built-in function with this lower-case name.
pub fn builtin_signature(name: &str) -> Option<&'static Signature> {
    builtins().get(name).map(|function| &function.signature)
}

/// Returns all built-in functions except aggregates, with their minimum and maximum number of arguments.
pub fn builtin_functions() -> impl Iterator<Item = (&'static str, (usize, usize))> {
    let scalars = builtins().iter().filter(|(name, _)| AggregateOrWindowKind::by_name(name).is_none());
    scalars.map(|(name, function)| (*name, function.signature.arg_count))
}

/// Looks up what the signature of the called function says. A stored function has none.
pub trait CallSignature {
    fn signature(&self) -> Option<&'static Signature>;

    /// Returns `None` for a stored function.
    fn volatility(&self) -> Option<Volatility>;

    fn is_builtin(&self) -> bool {
        self.signature().is_some()
    }

    fn has(&self, property: Property) -> bool {
        self.signature().is_some_and(|signature| signature.has(property))
    }

    /// Returns whether this calls a built-in function that a generated column, a CHECK constraint or a functional
    /// index must not use.
    fn is_refused_in_tables(&self) -> bool {
        self.volatility() > Some(Volatility::Immutable) && !self.has(Property::AllowedInTables)
    }
}

impl CallSignature for FunctionCall {
    fn signature(&self) -> Option<&'static Signature> {
        builtin_signature(&self.name).filter(|_| self.database.is_none())
    }

    fn volatility(&self) -> Option<Volatility> {
        self.signature().map(|signature| signature.volatility(self.args.len()))
    }
}

/// Returns whether an expression is a boolean rather than a number. This matters because CHECK constraints must be
/// boolean, and JSON distinguishes booleans from numbers.
pub(crate) fn is_boolean_expr(expr: &Expr) -> bool {
    let ExprKind::Function(call) = &expr.kind else { return is_boolean_syntax(expr) == Some(true) };
    call.signature().is_some_and(|signature| matches!(signature.return_type, ReturnType::Boolean))
}

#[cfg(test)]
mod tests {
    use node_sql_parser::functions::is_reserved_function_name;
    use node_sql_types::keywords::RESERVED;

    use super::*;

    #[test]
    fn parser_knows_every_builtin_function_with_a_reserved_name() {
        let differs = |word: &&&str| {
            is_reserved_function_name(word) != builtin_signature(&word.to_ascii_lowercase()).is_some()
        };
        assert_eq!(RESERVED.iter().filter(differs).collect::<Vec<_>>(), Vec::<&&str>::new());
    }

    #[test]
    fn parser_knows_exactly_the_declared_aggregates() {
        let names = aggregates::FUNCTIONS.iter().flat_map(|function| declared_names(function.declaration));
        let mut declared: Vec<_> = names.collect();
        let mut parsed: Vec<_> = builtins()
            .keys()
            .copied()
            .filter(|name| AggregateOrWindowKind::by_name(name).is_some())
            .collect();
        declared.sort_unstable();
        parsed.sort_unstable();
        assert_eq!(declared, parsed);
    }
}
