//! EXTRACTVALUE and UPDATEXML: XML as text, and XPath as far as MySQL has it.
//!
//! A path is evaluated while it is read; a predicate is read again for each node.

use std::collections::BTreeSet;

use node_sql_catalog::context::Context;
use node_sql_types::error::SqlError;
use node_sql_types::numeric_order::leading_double;

use super::raw::{Args, Outcome, Stop};
use super::signature::{Function, function};

/// MySQL's, each with what evaluates it.
pub(super) const FUNCTIONS: &[Function] = &[
    function("extractvalue(text, text) letters?", extract),
    function("updatexml(text, text, text) letters?", update),
];

/// Those that bind less tightly come first.
const OPERATORS: [&[&str]; 6] =
    [&["or"], &["and"], &["!=", "="], &["<=", ">=", "<", ">"], &["+", "-"], &["*", "div", "mod"]];

/// How comments, instructions and declarations begin and end.
const UNREAD: [(&str, &str); 3] = [("<!--", "-->"), ("<?", "?>"), ("<!", ">")];

/// Most parentheses and predicates within each other.
const DEPTH_MAX: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Element,
    Attribute,
    Text,
}

/// A part of a document. The first stands for all of it.
#[derive(Debug)]
struct Node<'x> {
    kind: Kind,
    name: &'x str,
    /// Of an attribute or a text.
    text: &'x str,
    parent: usize,
    /// The first node after this one and all that is in it.
    after: usize,
    begin: usize,
    end: usize,
}

/// The parts in their order; `None` if it is not well formed.
fn read(xml: &str) -> Option<Vec<Node<'_>>> {
    let node = |kind, name, text, parent, begin, end| Node { kind, name, text, parent, after: 0, begin, end };
    let mut nodes = vec![node(Kind::Element, "", "", 0, 0, xml.len())];
    let (mut at, mut open) = (0, 0);
    while at < xml.len() {
        let rest = &xml[at..];
        let skip = |mark: &str, end: &str| rest.strip_prefix(mark).map(|inside| inside.find(end));
        if let Some(length) = skip("<![CDATA[", "]]>") {
            let (begin, length) = (at + 9, length?);
            nodes.push(node(Kind::Text, "", &xml[begin..begin + length], open, at, begin + length + 3));
            at = begin + length + 3;
        } else if let Some((mark, end)) = UNREAD.iter().find(|(mark, _)| rest.starts_with(mark)) {
            at += mark.len() + skip(mark, end)?? + end.len();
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
            let name = name_at(&xml[at + 1..])?;
            at += 1 + name.len();
            let element = nodes.len();
            nodes.push(node(Kind::Element, name, "", open, begin, xml.len()));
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
                let (from, name) = (at, name_at(&xml[at..])?);
                let value = xml[at + name.len()..].trim_start().strip_prefix('=')?.trim_start();
                let quote = value.chars().next().filter(|c| matches!(c, '"' | '\''))?;
                let (value, after) = value[1..].split_once(quote)?;
                at = xml.len() - after.len();
                nodes.push(node(Kind::Attribute, name, value, element, from, at));
            }
        } else {
            let length = rest.find('<').unwrap_or(rest.len());
            nodes.push(node(Kind::Text, "", &rest[..length], open, at, at + length));
            at += length;
        }
    }
    for node in (0..nodes.len()).rev() {
        let (parent, after) = (nodes[node].parent, nodes[node].after.max(node + 1));
        nodes[node].after = after;
        nodes[parent].after = nodes[parent].after.max(after);
    }
    (open == 0).then_some(nodes)
}

fn name_at(text: &str) -> Option<&str> {
    let is = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':');
    let length = text.find(|c| !is(c)).unwrap_or(text.len());
    (length > 0).then(|| &text[..length])
}

/// What an expression gives.
#[derive(Clone, Debug)]
enum Found {
    Nodes(Vec<usize>),
    Number(f64),
    Text(String),
    Truth(bool),
}

/// Where a path stands while it is evaluated.
#[derive(Clone, Copy)]
struct Here {
    node: usize,
    position: usize,
    last: usize,
}

struct Path<'x, 'p> {
    args: &'x Args<'x>,
    nodes: &'x [Node<'x>],
    rest: &'p str,
    depth: usize,
}

impl<'p> Path<'_, 'p> {
    fn skip(&mut self, mark: &str) -> bool {
        let found = self.rest.trim_start().strip_prefix(mark);
        self.rest = found.unwrap_or(self.rest);
        found.is_some()
    }
    fn skip_operator(&mut self, operator: &str) -> bool {
        let is_word = operator.starts_with(char::is_alphabetic);
        (!is_word || name_at(self.rest.trim_start()) == Some(operator)) && self.skip(operator)
    }
    fn wrong<T>(&self) -> Outcome<T> {
        Err(SqlError::new(1105, format!("XPATH syntax error: '{}'", self.rest.trim_start())).into())
    }
    fn expect(&mut self, mark: &str) -> Outcome<()> {
        if self.skip(mark) { Ok(()) } else { self.wrong() }
    }

    /// The nodes directly in a node, its attributes included.
    fn children(&self, node: usize) -> impl Iterator<Item = usize> + '_ {
        let within = move |child: usize| (child < self.nodes[node].after).then_some(child);
        std::iter::successors(within(node + 1), move |child| within(self.nodes[*child].after))
    }
    fn texts(&self, node: usize) -> Vec<&str> {
        match self.nodes[node].kind {
            Kind::Element => {
                let children = self.children(node).map(|child| &self.nodes[child]);
                children.filter(|child| child.kind == Kind::Text).map(|text| text.text).collect()
            }
            _ => vec![self.nodes[node].text],
        }
    }
    fn text(&self, found: &Found) -> String {
        match found {
            Found::Nodes(nodes) => nodes.first().map_or(String::new(), |node| self.texts(*node).concat()),
            Found::Number(number) => node_sql_types::types::format_double(*number),
            Found::Text(text) => text.clone(),
            Found::Truth(truth) => u8::from(*truth).to_string(),
        }
    }
    fn number(&self, found: &Found) -> f64 {
        match found {
            Found::Number(number) => *number,
            other => leading_double(&self.text(other)),
        }
    }
    fn truth(&self, found: &Found) -> bool {
        match found {
            Found::Nodes(nodes) => !nodes.is_empty(),
            Found::Text(text) => !text.is_empty(),
            other => self.number(other) != 0.0,
        }
    }

    fn any(&mut self, here: Here) -> Outcome<Found> {
        if self.depth == DEPTH_MAX {
            return Err(SqlError::nested_too_deeply().into());
        }
        self.args.kill().check()?;
        self.depth += 1;
        let found = self.operation(here, 0)?;
        self.depth -= 1;
        Ok(found)
    }
    /// Operators that bind at least as tightly as those of a level.
    fn operation(&mut self, here: Here, level: usize) -> Outcome<Found> {
        let Some(operators) = OPERATORS.get(level) else { return self.union(here) };
        let mut left = self.operation(here, level + 1)?;
        while let Some(operator) = operators.iter().find(|operator| self.skip_operator(operator)) {
            let right = self.operation(here, level + 1)?;
            self.args.kill().check()?;
            let (x, y) = (self.number(&left), self.number(&right));
            left = match *operator {
                "or" => Found::Truth(self.truth(&left) | self.truth(&right)),
                "and" => Found::Truth(self.truth(&left) & self.truth(&right)),
                "+" => Found::Number(x + y),
                "-" => Found::Number(x - y),
                "*" => Found::Number(x * y),
                "div" => Found::Number(x / y),
                "mod" => Found::Number(x % y),
                sign => Found::Truth(self.holds(sign, left, right)),
            };
        }
        Ok(left)
    }
    fn holds(&self, sign: &str, left: Found, right: Found) -> bool {
        // One of several nodes is enough.
        let each = |found: Found| match found {
            Found::Nodes(nodes) => nodes.into_iter().map(|node| Found::Nodes(vec![node])).collect(),
            one => vec![one],
        };
        let (left, right) = (each(left), each(right));
        let holds = |a: &Found, b: &Found| {
            let numbers = [a, b].iter().any(|one| matches!(one, Found::Number(_) | Found::Truth(_)));
            let (x, y) = (self.number(a), self.number(b));
            match sign {
                "=" if numbers => x == y,
                "!=" if numbers => x != y,
                "=" => self.text(a) == self.text(b),
                "!=" => self.text(a) != self.text(b),
                "<" => x < y,
                "<=" => x <= y,
                ">" => x > y,
                _ => x >= y,
            }
        };
        left.iter().any(|a| right.iter().any(|b| self.args.kill().is_set() || holds(a, b)))
    }
    fn union(&mut self, here: Here) -> Outcome<Found> {
        let mut found = self.primary(here)?;
        while self.skip("|") {
            let (Found::Nodes(nodes), Found::Nodes(others)) = (found, self.primary(here)?) else {
                return self.wrong();
            };
            found =
                Found::Nodes(nodes.into_iter().chain(others).collect::<BTreeSet<_>>().into_iter().collect());
        }
        Ok(found)
    }

    fn primary(&mut self, here: Here) -> Outcome<Found> {
        self.rest = self.rest.trim_start();
        if self.skip("(") {
            let found = self.any(here)?;
            self.expect(")")?;
            return Ok(found);
        }
        if let Some(quote) = self.rest.chars().next().filter(|c| matches!(c, '"' | '\'')) {
            let Some((text, after)) = self.rest[1..].split_once(quote) else { return self.wrong() };
            self.rest = after;
            return Ok(Found::Text(text.to_owned()));
        }
        let digits = self.rest.bytes().take_while(|c| c.is_ascii_digit() || *c == b'.').count();
        if self.rest.starts_with(|c: char| c.is_ascii_digit()) {
            let number = leading_double(&self.rest[..digits]);
            self.rest = &self.rest[digits..];
            return Ok(Found::Number(number));
        }
        let name = name_at(self.rest).unwrap_or_default();
        if self.rest[name.len()..].trim_start().starts_with('(') && !matches!(name, "" | "text" | "node") {
            return self.function(name, here);
        }
        self.location(here)
    }

    fn function(&mut self, name: &'p str, here: Here) -> Outcome<Found> {
        let begin = self.rest;
        self.skip(name);
        let after = self.rest;
        self.expect("(")?;
        let mut args = Vec::new();
        while !self.skip(")") {
            if !args.is_empty() {
                self.expect(",")?;
            }
            args.push(self.any(here)?);
        }
        let count = |found: &Found| if let Found::Nodes(nodes) = found { nodes.len() } else { 0 };
        Ok(match (name, args.as_slice()) {
            ("last", []) => Found::Number(here.last as f64),
            ("position", []) => Found::Number(here.position as f64),
            ("true", []) => Found::Truth(true),
            ("false", []) => Found::Truth(false),
            ("count", [nodes]) => Found::Number(count(nodes) as f64),
            ("not", [one]) => Found::Truth(!self.truth(one)),
            ("string-length", [text]) => Found::Number(self.text(text).chars().count() as f64),
            ("sum", [Found::Nodes(nodes)]) => {
                Found::Number(nodes.iter().map(|node| leading_double(&self.texts(*node).concat())).sum())
            }
            ("contains", [text, part]) => Found::Truth(self.text(text).contains(&self.text(part))),
            ("concat", [_, _, ..]) => {
                let mut all = String::new();
                for part in args.iter().map(|arg| self.text(arg)) {
                    self.args.fits("concat", all.len() + part.len())?;
                    all.push_str(&part);
                }
                Found::Text(all)
            }
            ("floor", [number]) => Found::Number(self.number(number).floor()),
            ("ceiling", [number]) => Found::Number(self.number(number).ceil()),
            ("round", [number]) => Found::Number(self.number(number).round()),
            _ => {
                self.rest = if args.is_empty() { after } else { begin };
                return self.wrong();
            }
        })
    }

    /// `/a//b[1]/@c`.
    fn location(&mut self, here: Here) -> Outcome<Found> {
        let absolute = self.rest.starts_with('/');
        let mut nodes = vec![if absolute { 0 } else { here.node }];
        let mut first = !absolute;
        loop {
            if self.skip("//") {
                nodes = self.with_descendants(&nodes);
            } else if !first && !self.skip("/") {
                return Ok(Found::Nodes(nodes));
            }
            first = false;
            nodes = self.step(&nodes)?;
        }
    }

    fn step(&mut self, from: &[usize]) -> Outcome<Vec<usize>> {
        let (mut axis, mut test) = ("child", "");
        if self.skip("..") {
            (axis, test) = ("parent", "node()");
        } else if self.skip(".") {
            (axis, test) = ("self", "node()");
        } else if self.skip("@") {
            axis = "attribute";
        } else if let Some((named, _)) =
            name_at(self.rest.trim_start()).and_then(|name| name.split_once("::"))
        {
            axis = named;
            self.skip(named);
            self.skip("::");
        }
        if test.is_empty() {
            self.rest = self.rest.trim_start();
            let mark = ["*", "text()", "node()"].into_iter().find(|mark| self.rest.starts_with(mark));
            test = mark.or_else(|| name_at(self.rest)).map_or_else(|| self.wrong(), Ok)?;
            self.rest = &self.rest[test.len()..];
        }
        let nodes = self.nodes;
        let fits = |node: &usize| {
            let node = &nodes[*node];
            match test {
                "node()" => true,
                "text()" => node.kind == Kind::Text,
                "*" => node.kind != Kind::Text,
                name => node.kind != Kind::Text && node.name == name,
            }
        };
        // Without any node too, to find where each predicate ends.
        let mut predicates = Vec::new();
        while self.skip("[") {
            predicates.push(self.rest);
            self.any(Here { node: 0, position: 1, last: 1 })?;
            self.expect("]")?;
        }
        let (after, mut found) = (self.rest, BTreeSet::new());
        for node in from {
            self.args.kill().check()?;
            // Positions count among the nodes that one node leads to.
            let mut group: Vec<usize> = self.along(axis, *node).into_iter().filter(fits).collect();
            for predicate in &predicates {
                group = self.filter(&group, predicate)?;
            }
            found.extend(group);
        }
        self.rest = after;
        Ok(found.into_iter().collect())
    }

    /// The nodes for which a predicate holds.
    fn filter(&mut self, nodes: &[usize], predicate: &'p str) -> Outcome<Vec<usize>> {
        let mut kept = Vec::new();
        for (position, &node) in (1..).zip(nodes) {
            self.rest = predicate;
            let holds = match self.any(Here { node, position, last: nodes.len() })? {
                Found::Number(number) => number == position as f64,
                other => self.truth(&other),
            };
            kept.extend(holds.then_some(node));
        }
        Ok(kept)
    }

    /// `//`: the nodes, which are in document order, and all that is in them but attributes.
    fn with_descendants(&self, from: &[usize]) -> Vec<usize> {
        let (mut found, mut covered) = (BTreeSet::from_iter(from.iter().copied()), 0);
        for &node in from {
            if node >= covered {
                found.extend(self.along("descendant", node));
                covered = self.nodes[node].after;
            }
        }
        found.into_iter().collect()
    }

    /// The nodes that an axis leads to, in document order.
    fn along(&self, axis: &str, from: usize) -> Vec<usize> {
        let parent = |node: &usize| (*node > 0).then(|| self.nodes[*node].parent);
        let is_attribute = |node: &usize| self.nodes[*node].kind == Kind::Attribute;
        let is_content = |node: &usize| !is_attribute(node);
        let siblings = || parent(&from).into_iter().flat_map(|node| self.children(node)).filter(is_content);
        let descendants = (from + 1..self.nodes[from].after).filter(is_content);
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
    nodes: &'x [Node<'x>],
    path: &'p str,
) -> Outcome<(Found, Path<'x, 'p>)> {
    let mut reader = Path { args, nodes, rest: path, depth: 0 };
    let found = reader.any(Here { node: 0, position: 1, last: 1 })?;
    // A comparison that was interrupted has given any answer.
    args.kill().check()?;
    if reader.rest.trim().is_empty() { Ok((found, reader)) } else { reader.wrong() }
}

/// `extract_value(xml, path)`: the texts that it leads to, or what it says.
fn extract(args: &Args<'_>, _: &Context) -> Outcome {
    let (xml, path) = (args.text(0)?, args.text(1)?);
    let nodes = read(&xml).ok_or(Stop::Null)?;
    let (found, reader) = evaluate(args, &nodes, &path)?;
    Ok(match &found {
        Found::Nodes(of) => {
            of.iter().flat_map(|node| reader.texts(*node)).collect::<Vec<_>>().join(" ").into()
        }
        found => reader.text(found).into(),
    })
}

/// `update_xml(xml, path, new)`: the same with something else in place of the one node that the path leads to.
fn update(args: &Args<'_>, _: &Context) -> Outcome {
    let (xml, path, new) = (args.text(0)?, args.text(1)?, args.text(2)?);
    let nodes = read(&xml).ok_or(Stop::Null)?;
    let Found::Nodes(found) = evaluate(args, &nodes, &path)?.0 else { return Err(Stop::Null) };
    let [one] = found[..] else { return Ok(xml.to_string().into()) };
    // In place of a text comes what replaces all of its element.
    let place = &nodes[if nodes[one].kind == Kind::Text { nodes[one].parent } else { one }];
    Ok(format!("{}{new}{}", &xml[..place.begin], &xml[place.end..]).into())
}
