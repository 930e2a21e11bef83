//! A minimal XML builder for API responses.

use std::fmt::{Display, Write};

/// A sequence of serialized XML elements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Xml(String);

impl Xml {
    pub(crate) fn text_element(mut self, name: &str, value: impl Display) -> Xml {
        let value = escape_text(&value.to_string());
        write!(self.0, "<{name}>{value}</{name}>").expect("writing to a string cannot fail");
        self
    }

    /// Appends a text element if there is a value.
    pub(crate) fn optional_element(self, name: &str, value: Option<impl Display>) -> Xml {
        match value {
            Some(value) => self.text_element(name, value),
            None => self,
        }
    }

    /// Appends a text element inside its ancestors. `path` has their names and its own, separated by slashes.
    pub(crate) fn nested_element(self, path: &str, value: &str) -> Xml {
        match path.split_once('/') {
            Some((outer, rest)) => self.element(outer, &Xml::default().nested_element(rest, value)),
            None => self.text_element(path, value),
        }
    }

    pub(crate) fn element(mut self, name: &str, inner: &Xml) -> Xml {
        write!(self.0, "<{name}>{}</{name}>", inner.0).expect("writing to a string cannot fail");
        self
    }

    /// Appends a list whose members are elements named `member_name`.
    pub(crate) fn list(self, name: &str, member_name: &str, members: impl IntoIterator<Item = Xml>) -> Xml {
        let inner = members.into_iter().fold(Xml::default(), |all, member| all.element(member_name, &member));
        self.element(name, &inner)
    }

    /// Appends a list of strings.
    pub(crate) fn string_list(
        self,
        name: &str,
        member_name: &str,
        members: impl IntoIterator<Item = String>,
    ) -> Xml {
        let inner =
            members.into_iter().fold(Xml::default(), |all, member| all.text_element(member_name, member));
        self.element(name, &inner)
    }

    pub(crate) fn append(mut self, more: &Xml) -> Xml {
        self.0.push_str(&more.0);
        self
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

fn escape_text(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            // Escape the carriage return, because an XML parser would turn a literal one into a line feed.
            '\r' => safe.push_str("&#13;"),
            // XML cannot represent these characters.
            '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}' => {
                safe.push('\u{fffd}')
            }
            character => safe.push(character),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_text_is_escaped() {
        let inner = Xml::default().text_element("Value", "a<b>&\u{1}").optional_element("None", None::<u8>);
        let all = Xml::default().list("TagList", "Tag", [inner]);
        assert_eq!(all.as_str(), "<TagList><Tag><Value>a&lt;b&gt;&amp;\u{fffd}</Value></Tag></TagList>");
    }
}
