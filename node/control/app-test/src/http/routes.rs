//! Names requests by their routes. A segment of a path is a parameter if it looks generated, or if an earlier response
//! has returned it as the name of something that its request has created.

use std::collections::BTreeSet;

use super::request::path_pattern;
use super::{Request, Response};

#[derive(Default)]
pub(crate) struct Routes {
    parameters: BTreeSet<String>,
}

impl Routes {
    /// Call this for a request that has inserted a row. Values that existed before the tests are the same in every run,
    /// and stay in the names, so that a name does not depend on which other tests happen to return them.
    pub(crate) fn learn(&mut self, request: &Request, response: &Response) {
        if !request.is_safe() && !response.is_failure() {
            let is_new = |name: &&String| request.head.uri.path().split('/').all(|segment| segment != *name);
            self.parameters.extend(response.names().iter().filter(is_new).cloned());
        }
    }

    /// Returns a name such as `POST /orders/{id}/pay`, which has no credentials and is the same in every run.
    pub(crate) fn name(&self, request: &Request) -> String {
        let mask = |(position, segment): (usize, &str)| match segment.rsplit_once('.') {
            // The first segment follows the empty one before the slash, and is rarely a parameter.
            _ if position < 2 => segment.to_owned(),
            _ if self.parameters.contains(segment) => "{id}".to_owned(),
            Some((stem, extension)) if self.parameters.contains(stem) => format!("{{id}}.{extension}"),
            _ => segment.to_owned(),
        };
        let path = Vec::from_iter(request.head.uri.path().split('/').enumerate().map(mask)).join("/");
        let operation = request.operation().map(|text| format!(" ({text})")).unwrap_or_default();
        format!("{} {}{operation}", request.head.method, path_pattern(&path))
    }
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;
    use hyper::header::LOCATION;

    use super::*;

    #[test]
    fn name_has_the_operation_but_no_id_and_no_token() {
        let form = [("content-type", "application/x-www-form-urlencoded")];
        for (target, body, expected) in [
            ("/api/v1/issues/12.json?key=secret", "", "POST /api/v1/issues/{id}.json"),
            ("/api/2.0/runs/7", "", "POST /api/2.0/runs/{id}"),
            ("/reset/AbCdEfGhIjKlMnOpQrStUvWxYzAb", "", "POST /reset/{id}"),
            ("/users/7c9e6679-7425/roles", "", "POST /users/{id}/roles"),
            ("/api.php", "token=abc&action=edit", "POST /api.php (edit)"),
            (
                "/graphql",
                r#"{"query": "mutation($a: ID) { addItem(id: $a) { id } }"}"#,
                "POST /graphql (addItem)",
            ),
        ] {
            assert_eq!(Routes::default().name(&Request::of("POST", target, &form, body)), expected);
        }
    }

    #[test]
    fn name_of_a_created_row_is_a_parameter() {
        let mut routes = Routes::default();
        let location = HeaderMap::from_iter([(LOCATION, "/teams/blue".parse().unwrap())]);
        for (method, target, status, body) in [
            ("POST", "/articles", 200, r#"{"article": {"slug": "my-day", "author": {"username": "ann"}}}"#),
            ("POST", "/issues", 200, r#"{"name": "teams", "state": "open", "owner": {"login": "ann"}}"#),
            ("POST", "/users/ann/follow", 200, r#"{"username": "ann"}"#),
            ("GET", "/me", 200, r#"{"username": "ann"}"#),
            ("POST", "/teams", 201, ""),
        ] {
            routes.learn(
                &Request::of(method, target, &[], ""),
                &Response::new(status, &location, body.as_bytes()),
            );
        }
        for (target, expected) in [
            ("/articles/my-day/open", "PUT /articles/{id}/open"),
            ("/articles/my-day.json", "PUT /articles/{id}.json"),
            ("/teams/blue/users/ann", "PUT /teams/{id}/users/ann"),
        ] {
            assert_eq!(routes.name(&Request::of("PUT", target, &[], "")), expected);
        }
    }
}
