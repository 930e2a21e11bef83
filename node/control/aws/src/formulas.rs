//! Evaluates the formulas that a parameter group may have as values, such as `{DBInstanceClassMemory/12582880}`.

use crate::engine::ClassSize;

const FUNCTIONS: [&str; 3] = ["GREATEST(", "LEAST(", "SUM("];
/// Maximum length of a formula. It also limits the depth of the recursion.
const LENGTH_MAX: usize = 255;
const GIB: f64 = 1024.0 * 1024.0 * 1024.0;

pub(crate) fn is_formula(value: &str) -> bool {
    let value = value.to_ascii_uppercase();
    value.starts_with('{') || FUNCTIONS.iter().any(|function| value.starts_with(function))
}

/// Returns the integer value of a formula for an instance class, or the reason why it has none.
pub(crate) fn evaluate(formula: &str, size: ClassSize) -> Result<String, String> {
    if formula.len() > LENGTH_MAX {
        return Err(format!("a formula can have at most {LENGTH_MAX} characters"));
    }
    let mut parser = Parser { rest: formula, size };
    let value = parser.sum()?;
    match parser.rest.trim() {
        "" if value.is_finite() => Ok(format!("{:.0}", value.trunc())),
        "" => Err("the result is not a finite number".to_owned()),
        rest => Err(format!("unexpected {rest:?}")),
    }
}

struct Parser<'a> {
    rest: &'a str,
    size: ClassSize,
}

impl Parser<'_> {
    fn accept(&mut self, symbol: char) -> bool {
        let rest = self.rest.trim_start().strip_prefix(symbol);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn require(&mut self, symbol: char) -> Result<(), String> {
        if self.accept(symbol) { Ok(()) } else { Err(format!("{symbol:?} is missing")) }
    }

    fn sum(&mut self) -> Result<f64, String> {
        let mut value = self.product()?;
        loop {
            if self.accept('+') {
                value += self.product()?;
            } else if self.accept('-') {
                value -= self.product()?;
            } else {
                return Ok(value);
            }
        }
    }

    fn product(&mut self) -> Result<f64, String> {
        let mut value = self.operand()?;
        loop {
            if self.accept('*') {
                value *= self.operand()?;
            } else if self.accept('/') {
                // RDS truncates each quotient.
                value = (value / self.operand()?).trunc();
            } else {
                return Ok(value);
            }
        }
    }

    fn operand(&mut self) -> Result<f64, String> {
        for (open, close) in [('{', '}'), ('(', ')')] {
            if self.accept(open) {
                let value = self.sum()?;
                return self.require(close).map(|()| value);
            }
        }
        let text = self.rest.trim_start();
        let end = text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.');
        let (word, rest) = text.split_at(end.unwrap_or(text.len()));
        self.rest = rest;
        match word.to_ascii_lowercase().as_str() {
            "dbinstanceclassmemory" => Ok(f64::from(self.size.memory_gib) * GIB),
            "dbinstancevcpu" => Ok(f64::from(self.size.vcpus)),
            "greatest" => self.fold_arguments(f64::max),
            "least" => self.fold_arguments(f64::min),
            "sum" => self.fold_arguments(|sum, value| sum + value),
            "log" => self.operand().map(f64::log2),
            number => number.parse().map_err(|_| format!("{word:?} is not a number, variable or function")),
        }
    }

    fn fold_arguments(&mut self, combine: fn(f64, f64) -> f64) -> Result<f64, String> {
        self.require('(')?;
        let mut value = self.sum()?;
        while self.accept(',') {
            value = combine(value, self.sum()?);
        }
        self.require(')').map(|()| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::DEFAULT_SIZE;

    #[test]
    fn formulas_are_evaluated_for_the_class() {
        let connections = "GREATEST({log(DBInstanceClassMemory/805306368)*45},{log(DBInstanceClassMemory/8187281408)*1000})";
        for (formula, value) in [
            ("{DBInstanceClassMemory/12582880}", "1365"),
            ("{DBInstanceClassMemory*3/4}", "12884901888"),
            (connections, "1000"),
            ("LEAST({DBInstanceClassMemory/9531392}, 500)", "500"),
            ("SUM({DBInstanceVCPU*2},1)", "5"),
            ("{7/2*2+(3-1)}", "8"),
        ] {
            assert!(is_formula(formula));
            assert_eq!(evaluate(formula, DEFAULT_SIZE).as_deref(), Ok(value), "{formula}");
        }
        assert_eq!(evaluate(connections, ClassSize { memory_gib: 4, vcpus: 2 }).as_deref(), Ok("104"));
        assert!(!is_formula("SET @a = '{}'"));
    }

    #[test]
    fn malformed_formulas_are_errors() {
        for formula in ["{", "{1", "{}", "{1/0}", "{Colour}", "{1}é", "LEAST(1,)", &"{".repeat(100_000)] {
            assert!(evaluate(formula, DEFAULT_SIZE).is_err(), "{formula}");
        }
    }
}
