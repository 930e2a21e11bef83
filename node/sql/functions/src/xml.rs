//! EXTRACTVALUE and UPDATEXML, with the subset of XPath that MySQL supports.
//!
//! An XPath expression is evaluated while it is parsed, without a syntax tree, so a predicate is parsed again
//! for each XML node that it tests.

use std::collections::BTreeSet;

use node_error_codes::ER_UNKNOWN_ERROR;
use node_sql_catalog::context::SessionContext;
use node_sql_types::error::SqlError;
use node_sql_types::numeric_order::parse_leading_double;

use super::signature::{BuiltinFunction, function};
use super::sqlite_binding::{Args, FunctionResult, NullOrError};

/// The MySQL functions in this module, with their signatures and implementations.
pub(super) const FUNCTIONS: &[BuiltinFunction] = &[
    function("extractvalue(text, text) letters?", extract_value),
    function("updatexml(text, text, text) letters?", update_xml),
];

/// Binary operators, from lowest to highest precedence.
const OPERATORS: [&[&str]; 6] =
    [&["or"], &["and"], &["!=", "="], &["<=", ">=", "<", ">"], &["+", "-"], &["*", "div", "mod"]];

/// The delimiters of comments, processing instructions and declarations.
const SKIPPED_MARKUP: [(&str, &str); 3] = [("<!--", "-->"), ("<?", "?>"), ("<!", ">")];

/// Maximum nesting of parentheses and predicates.
const MAX_NESTING_DEPTH: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq)]
enum XmlNodeKind {
    Element,
    Attribute,
    Text,
}

/// A node of an XML document. Node 0 is the document root.
#[derive(Debug)]
struct XmlNode<'x> {
    kind: XmlNodeKind,
    name: &'x str,
    /// The content of an attribute or text node.
    text: &'x str,
    parent: usize,
    /// The index of the first node after this node's subtree.
    subtree_end: usize,
    begin: usize,
    end: usize,
}

/// Parses XML into nodes in document order. Returns `None` if it is not well formed.
fn parse_xml(xml: &str) -> Option<Vec<XmlNode<'_>>> {
    let node = |kind, name, text, parent, begin, end| XmlNode {
        kind,
        name,
        text,
        parent,
        subtree_end: 0,
        begin,
        end,
    };
    let mut nodes = vec![node(XmlNodeKind::Element, "", "", 0, 0, xml.len())];
    let (mut at, mut open) = (0, 0);
    while at < xml.len() {
        let rest = &xml[at..];
        let skip = |token: &str, end: &str| rest.strip_prefix(token).map(|inside| inside.find(end));
        if let Some(length) = skip("<![CDATA[", "]]>") {
            let (begin, length) = (at + 9, length?);
            nodes.push(node(
                XmlNodeKind::Text,
                "",
                &xml[begin..begin + length],
                open,
                at,
                begin + length + 3,
            ));
            at = begin + length + 3;
        } else if let Some((token, end)) = SKIPPED_MARKUP.iter().find(|(token, _)| rest.starts_with(token)) {
            at += token.len() + skip(token, end)?? + end.len();
        } else if let Some(length) = skip("</", ">") {
            let name = xml[at + 2..at + 2 + length?].trim();
            at += 2 + length? + 1;
            if open == 0 || nodes[open].name != name {
                return None;
            }
            nodes[open].end = at;
            open = nodes[open].parent;
        } else if rest.starts_with('<') {
            let begin = at;
            let name = leading_xml_name(&xml[at + 1..])?;
            at += 1 + name.len();
            let element = nodes.len();
            nodes.push(node(XmlNodeKind::Element, name, "", open, begin, xml.len()));
            loop {
                at += xml[at..].len() - xml[at..].trim_start().len();
                if let Some(length) = ["/>", ">"].iter().find(|end| xml[at..].starts_with(**end)) {
                    at += length.len();
                    if *length == "/>" {
                        nodes[element].end = at;
                    } else {
                        open = element;
                    }
                    break;
                }
                let (from, name) = (at, leading_xml_name(&xml[at..])?);
                let value = xml[at + name.len()..].trim_start().strip_prefix('=')?.trim_start();
                let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
                let (value, after) = value[1..].split_once(quote)?;
                at = xml.len() - after.len();
                nodes.push(node(XmlNodeKind::Attribute, name, value, element, from, at));
            }
        } else {
            let length = rest.find('<').unwrap_or(rest.len());
            nodes.push(node(XmlNodeKind::Text, "", &rest[..length], open, at, at + length));
            at += length;
        }
    }
    for node in (0..nodes.len()).rev() {
        let (parent, after) = (nodes[node].parent, nodes[node].subtree_end.max(node + 1));
        nodes[node].subtree_end = after;
        nodes[parent].subtree_end = nodes[parent].subtree_end.max(after);
    }
    (open == 0).then_some(nodes)
}

fn leading_xml_name(text: &str) -> Option<&str> {
    let is = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':');
    let length = text.find(|c| !is(c)).unwrap_or(text.len());
    (length > 0).then(|| &text[..length])
}

/// The value of an XPath expression.
#[derive(Clone, Debug)]
enum XPathValue {
    Nodes(Vec<usize>),
    Number(f64),
    Text(String),
    Boolean(bool),
}

/// The context node, position and size for evaluating an expression.
#[derive(Clone, Copy)]
struct XPathContext {
    node: usize,
    position: usize,
    last: usize,
}

struct XPathEvaluator<'x, 'p> {
    args: &'x Args<'x>,
    nodes: &'x [XmlNode<'x>],
    rest: &'p str,
    depth: usize,
}

impl<'p> XPathEvaluator<'_, 'p> {
    fn consume(&mut self, token: &str) -> bool {
        let result = self.rest.trim_start().strip_prefix(token);
        self.rest = result.unwrap_or(self.rest);
        result.is_some()
    }
    fn consume_operator(&mut self, operator: &str) -> bool {
        let is_word = operator.starts_with(char::is_alphabetic);
        (!is_word || leading_xml_name(self.rest.trim_start()) == Some(operator)) && self.consume(operator)
    }
    fn syntax_error<T>(&self) -> FunctionResult<T> {
        Err(SqlError::new(ER_UNKNOWN_ERROR, format!("XPATH syntax error: '{}'", self.rest.trim_start()))
            .into())
    }
    fn expect(&mut self, token: &str) -> FunctionResult<()> {
        if self.consume(token) { Ok(()) } else { self.syntax_error() }
    }

    /// Returns a node's direct children, including its attributes.
    fn children(&self, node: usize) -> impl Iterator<Item = usize> + '_ {
        let within = move |child: usize| (child < self.nodes[node].subtree_end).then_some(child);
        std::iter::successors(within(node + 1), move |child| within(self.nodes[*child].subtree_end))
    }
    fn text_contents(&self, node: usize) -> Vec<&str> {
        match self.nodes[node].kind {
            XmlNodeKind::Element => {
                let children = self.children(node).map(|child| &self.nodes[child]);
                children.filter(|child| child.kind == XmlNodeKind::Text).map(|text| text.text).collect()
            }
            _ => vec![self.nodes[node].text],
        }
    }
    fn to_text(&self, result: &XPathValue) -> String {
        match result {
            XPathValue::Nodes(nodes) => {
                nodes.first().map_or(String::new(), |node| self.text_contents(*node).concat())
            }
            XPathValue::Number(number) => node_sql_types::types::format_double(*number),
            XPathValue::Text(text) => text.clone(),
            XPathValue::Boolean(truth) => u8::from(*truth).to_string(),
        }
    }
    fn to_number(&self, result: &XPathValue) -> f64 {
        match result {
            XPathValue::Number(number) => *number,
            other => parse_leading_double(&self.to_text(other)),
        }
    }
    fn to_boolean(&self, result: &XPathValue) -> bool {
        match result {
            XPathValue::Nodes(nodes) => !nodes.is_empty(),
            XPathValue::Text(text) => !text.is_empty(),
            other => self.to_number(other) != 0.0,
        }
    }

    fn expression(&mut self, context: XPathContext) -> FunctionResult<XPathValue> {
        if self.depth == MAX_NESTING_DEPTH {
            return Err(SqlError::nested_too_deeply().into());
        }
        self.args.kill_signal().check()?;
        self.depth += 1;
        let result = self.binary_expression(context, 0)?;
        self.depth -= 1;
        Ok(result)
    }
    /// Evaluates operators whose precedence is at least `level`.
    fn binary_expression(&mut self, context: XPathContext, level: usize) -> FunctionResult<XPathValue> {
        let Some(operators) = OPERATORS.get(level) else { return self.union_expression(context) };
        let mut left = self.binary_expression(context, level + 1)?;
        while let Some(operator) = operators.iter().find(|operator| self.consume_operator(operator)) {
            let right = self.binary_expression(context, level + 1)?;
            self.args.kill_signal().check()?;
            let (x, y) = (self.to_number(&left), self.to_number(&right));
            left = match *operator {
                "or" => XPathValue::Boolean(self.to_boolean(&left) | self.to_boolean(&right)),
                "and" => XPathValue::Boolean(self.to_boolean(&left) & self.to_boolean(&right)),
                "+" => XPathValue::Number(x + y),
                "-" => XPathValue::Number(x - y),
                "*" => XPathValue::Number(x * y),
                "div" => XPathValue::Number(x / y),
                "mod" => XPathValue::Number(x % y),
                sign => XPathValue::Boolean(self.compare(sign, left, right)),
            };
        }
        Ok(left)
    }
    fn compare(&self, sign: &str, left: XPathValue, right: XPathValue) -> bool {
        // A comparison with a node set is true if it holds for any node.
        let each = |result: XPathValue| match result {
            XPathValue::Nodes(nodes) => nodes.into_iter().map(|node| XPathValue::Nodes(vec![node])).collect(),
            one => vec![one],
        };
        let (left, right) = (each(left), each(right));
        let holds = |a: &XPathValue, b: &XPathValue| {
            let numbers =
                [a, b].iter().any(|one| matches!(one, XPathValue::Number(_) | XPathValue::Boolean(_)));
            let (x, y) = (self.to_number(a), self.to_number(b));
            match sign {
                "=" if numbers => x == y,
                "!=" if numbers => x != y,
                "=" => self.to_text(a) == self.to_text(b),
                "!=" => self.to_text(a) != self.to_text(b),
                "<" => x < y,
                "<=" => x <= y,
                ">" => x > y,
                _ => x >= y,
            }
        };
        left.iter().any(|a| right.iter().any(|b| self.args.kill_signal().is_set() || holds(a, b)))
    }
    fn union_expression(&mut self, context: XPathContext) -> FunctionResult<XPathValue> {
        let mut result = self.primary_expression(context)?;
        while self.consume("|") {
            let (XPathValue::Nodes(nodes), XPathValue::Nodes(others)) =
                (result, self.primary_expression(context)?)
            else {
                return self.syntax_error();
            };
            result = XPathValue::Nodes(
                nodes.into_iter().chain(others).collect::<BTreeSet<_>>().into_iter().collect(),
            );
        }
        Ok(result)
    }

    fn primary_expression(&mut self, context: XPathContext) -> FunctionResult<XPathValue> {
        self.rest = self.rest.trim_start();
        if self.consume("(") {
            let result = self.expression(context)?;
            self.expect(")")?;
            return Ok(result);
        }
        if let Some(quote) = self.rest.chars().next().filter(|c| matches!(c, '"' | '\'')) {
            let Some((text, after)) = self.rest[1..].split_once(quote) else { return self.syntax_error() };
            self.rest = after;
            return Ok(XPathValue::Text(text.to_owned()));
        }
        let digits = self.rest.bytes().take_while(|c| c.is_ascii_digit() || *c == b'.').count();
        if self.rest.starts_with(|c: char| c.is_ascii_digit()) {
            let number = parse_leading_double(&self.rest[..digits]);
            self.rest = &self.rest[digits..];
            return Ok(XPathValue::Number(number));
        }
        let name = leading_xml_name(self.rest).unwrap_or_default();
        if self.rest[name.len()..].trim_start().starts_with('(') && !matches!(name, "" | "text" | "node") {
            return self.function_call(name, context);
        }
        self.location_path(context)
    }

    fn function_call(&mut self, name: &'p str, context: XPathContext) -> FunctionResult<XPathValue> {
        let begin = self.rest;
        self.consume(name);
        let after = self.rest;
        self.expect("(")?;
        let mut args = Vec::new();
        while !self.consume(")") {
            if !args.is_empty() {
                self.expect(",")?;
            }
            args.push(self.expression(context)?);
        }
        let count = |result: &XPathValue| if let XPathValue::Nodes(nodes) = result { nodes.len() } else { 0 };
        Ok(match (name, args.as_slice()) {
            ("last", []) => XPathValue::Number(context.last as f64),
            ("position", []) => XPathValue::Number(context.position as f64),
            ("true", []) => XPathValue::Boolean(true),
            ("false", []) => XPathValue::Boolean(false),
            ("count", [nodes]) => XPathValue::Number(count(nodes) as f64),
            ("not", [one]) => XPathValue::Boolean(!self.to_boolean(one)),
            ("string-length", [text]) => XPathValue::Number(self.to_text(text).chars().count() as f64),
            ("sum", [XPathValue::Nodes(nodes)]) => XPathValue::Number(
                nodes.iter().map(|node| parse_leading_double(&self.text_contents(*node).concat())).sum(),
            ),
            ("contains", [text, part]) => {
                XPathValue::Boolean(self.to_text(text).contains(&self.to_text(part)))
            }
            ("concat", [_, _, ..]) => {
                let mut all = String::new();
                for part in args.iter().map(|arg| self.to_text(arg)) {
                    self.args.check_packet_limit("concat", all.len() + part.len())?;
                    all.push_str(&part);
                }
                XPathValue::Text(all)
            }
            ("floor", [number]) => XPathValue::Number(self.to_number(number).floor()),
            ("ceiling", [number]) => XPathValue::Number(self.to_number(number).ceil()),
            ("round", [number]) => XPathValue::Number(self.to_number(number).round()),
            _ => {
                self.rest = if args.is_empty() { after } else { begin };
                return self.syntax_error();
            }
        })
    }

    /// Evaluates a location path such as `/a//b[1]/@c`.
    fn location_path(&mut self, context: XPathContext) -> FunctionResult<XPathValue> {
        let absolute = self.rest.starts_with('/');
        let mut nodes = vec![if absolute { 0 } else { context.node }];
        let mut first = !absolute;
        loop {
            if self.consume("//") {
                nodes = self.with_descendants(&nodes);
            } else if !first && !self.consume("/") {
                return Ok(XPathValue::Nodes(nodes));
            }
            first = false;
            nodes = self.location_step(&nodes)?;
        }
    }

    fn location_step(&mut self, from: &[usize]) -> FunctionResult<Vec<usize>> {
        let (mut axis, mut test) = ("child", "");
        if self.consume("..") {
            (axis, test) = ("parent", "node()");
        } else if self.consume(".") {
            (axis, test) = ("self", "node()");
        } else if self.consume("@") {
            axis = "attribute";
        } else if let Some((named, _)) =
            leading_xml_name(self.rest.trim_start()).and_then(|name| name.split_once("::"))
        {
            axis = named;
            self.consume(named);
            self.consume("::");
        }
        if test.is_empty() {
            self.rest = self.rest.trim_start();
            let token = ["*", "text()", "node()"].into_iter().find(|token| self.rest.starts_with(token));
            test = token.or_else(|| leading_xml_name(self.rest)).map_or_else(|| self.syntax_error(), Ok)?;
            self.rest = &self.rest[test.len()..];
        }
        let nodes = self.nodes;
        let passes_test = |node: &usize| {
            let node = &nodes[*node];
            match test {
                "node()" => true,
                "text()" => node.kind == XmlNodeKind::Text,
                "*" => node.kind != XmlNodeKind::Text,
                name => node.kind != XmlNodeKind::Text && node.name == name,
            }
        };
        // Evaluate each predicate once on the root node, only to find where the predicate's text ends.
        let mut predicates = Vec::new();
        while self.consume("[") {
            predicates.push(self.rest);
            self.expression(XPathContext { node: 0, position: 1, last: 1 })?;
            self.expect("]")?;
        }
        let (after, mut result) = (self.rest, BTreeSet::new());
        for node in from {
            self.args.kill_signal().check()?;
            // In a predicate, `position()` counts separately within the nodes reached from each context node.
            let mut group: Vec<usize> =
                self.axis_nodes(axis, *node).into_iter().filter(passes_test).collect();
            for predicate in &predicates {
                group = self.filter(&group, predicate)?;
            }
            result.extend(group);
        }
        self.rest = after;
        Ok(result.into_iter().collect())
    }

    /// Returns the nodes that satisfy a predicate.
    fn filter(&mut self, nodes: &[usize], predicate: &'p str) -> FunctionResult<Vec<usize>> {
        let mut kept = Vec::new();
        for (position, &node) in (1..).zip(nodes) {
            self.rest = predicate;
            let holds = match self.expression(XPathContext { node, position, last: nodes.len() })? {
                XPathValue::Number(number) => number == position as f64,
                other => self.to_boolean(&other),
            };
            kept.extend(holds.then_some(node));
        }
        Ok(kept)
    }

    /// Implements XPath's `//`: returns the nodes in `from`, which must be in document order, and all their
    /// descendants except attributes.
    fn with_descendants(&self, from: &[usize]) -> Vec<usize> {
        let (mut result, mut covered) = (BTreeSet::from_iter(from.iter().copied()), 0);
        for &node in from {
            if node >= covered {
                result.extend(self.axis_nodes("descendant", node));
                covered = self.nodes[node].subtree_end;
            }
        }
        result.into_iter().collect()
    }

    /// Returns the nodes on an axis, in document order.
    fn axis_nodes(&self, axis: &str, from: usize) -> Vec<usize> {
        let parent = |node: &usize| (*node > 0).then(|| self.nodes[*node].parent);
        let is_attribute = |node: &usize| self.nodes[*node].kind == XmlNodeKind::Attribute;
        let is_content = |node: &usize| !is_attribute(node);
        let siblings = || parent(&from).into_iter().flat_map(|node| self.children(node)).filter(is_content);
        let descendants = (from + 1..self.nodes[from].subtree_end).filter(is_content);
        let upwards = |first| {
            let mut nodes: Vec<usize> = std::iter::successors(first, parent).collect();
            nodes.reverse();
            nodes
        };
        match axis {
            "child" => self.children(from).filter(is_content).collect(),
            "attribute" => self.children(from).filter(is_attribute).collect(),
            "self" => vec![from],
            "parent" => parent(&from).into_iter().collect(),
            "descendant" => descendants.collect(),
            "descendant-or-self" => std::iter::once(from).chain(descendants).collect(),
            "ancestor" => upwards(parent(&from)),
            "ancestor-or-self" => upwards(Some(from)),
            "following-sibling" => siblings().filter(|node| *node > from).collect(),
            "preceding-sibling" => siblings().filter(|node| *node < from).collect(),
            _ => Vec::new(),
        }
    }
}

fn evaluate<'x, 'p>(
    args: &'x Args<'x>,
    nodes: &'x [XmlNode<'x>],
    path: &'p str,
) -> FunctionResult<(XPathValue, XPathEvaluator<'x, 'p>)> {
    let mut reader = XPathEvaluator { args, nodes, rest: path, depth: 0 };
    let result = reader.expression(XPathContext { node: 0, position: 1, last: 1 })?;
    // An interrupted comparison returns an arbitrary result, so check for a kill here.
    args.kill_signal().check()?;
    if reader.rest.trim().is_empty() { Ok((result, reader)) } else { reader.syntax_error() }
}

/// EXTRACTVALUE(xml, path): returns the text of the matching nodes, or the expression's value.
fn extract_value(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (xml, path) = (args.text(0)?, args.text(1)?);
    let nodes = parse_xml(&xml).ok_or(NullOrError::Null)?;
    let (result, reader) = evaluate(args, &nodes, &path)?;
    Ok(match &result {
        XPathValue::Nodes(of) => {
            of.iter().flat_map(|node| reader.text_contents(*node)).collect::<Vec<_>>().join(" ").into()
        }
        result => reader.to_text(result).into(),
    })
}

/// UPDATEXML(xml, path, new): replaces the matching node if there is exactly one.
fn update_xml(args: &Args<'_>, _: &SessionContext) -> FunctionResult {
    let (xml, path, new) = (args.text(0)?, args.text(1)?, args.text(2)?);
    let nodes = parse_xml(&xml).ok_or(NullOrError::Null)?;
    let XPathValue::Nodes(result) = evaluate(args, &nodes, &path)?.0 else { return Err(NullOrError::Null) };
    let [one] = result[..] else { return Ok(xml.to_string().into()) };
    // If the match is a text node, its whole parent element is replaced.
    let target = &nodes[if nodes[one].kind == XmlNodeKind::Text { nodes[one].parent } else { one }];
    Ok(format!("{}{new}{}", &xml[..target.begin], &xml[target.end..]).into())
}
