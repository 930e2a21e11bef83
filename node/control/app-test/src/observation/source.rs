//! Finds the place in the application's code that a statement's comment names.

use node_fault_rules::trace::TraceEvent;

use super::trace::Trace;

/// The keys under which Rails and sqlcommenter send a file and a line.
const LOCATION_KEYS: [&str; 4] = ["source_location", "file", "line", "source"];

pub(crate) fn location(comment: &str) -> String {
    let decode = |text: &str| {
        let query = format!("={}", text.replace('+', "%2B").replace('&', "%26").replace("%%", "%"));
        form_urlencoded::parse(query.as_bytes()).map(|(_, value)| value).collect::<String>()
    };
    let value_of = |key: &str| {
        comment
            .split(',')
            .find_map(|tag| tag.trim().strip_prefix(key)?.strip_prefix(['=', ':']))
            .map(|it| it.trim_matches('\''))
    };
    decode(LOCATION_KEYS.iter().find_map(|key| value_of(key)).unwrap_or(comment))
        .replace(char::is_control, " ")
}

/// Returns where the program issues a step. For a commit, that is the transaction's last statement.
pub(crate) fn source_of(trace: &Trace, index: usize) -> Option<String> {
    let own = trace.steps[..=index].iter().rev().filter(|step| step.session == trace.steps[index].session);
    let mut comments = own.filter_map(|step| match &step.event {
        TraceEvent::Statement { comment, .. } => Some(comment),
        _ => None,
    });
    comments.next()?.as_deref().map(location)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_of_rails_and_sqlcommenter_are_decoded() {
        for (comment, expected) in [
            ("application='Shop',source_location='app%2Fpay.rb%3A12'", "app/pay.rb:12"),
            ("application:Shop,line:/app/pay.rb:12:in `pay'", "/app/pay.rb:12:in `pay"),
            ("db_driver='x',file='pay.py%%3A7'", "pay.py:7"),
            ("controller='pay',route='a+b%2F'", "controller='pay',route='a+b/'"),
        ] {
            assert_eq!(location(comment), expected);
        }
    }
}
