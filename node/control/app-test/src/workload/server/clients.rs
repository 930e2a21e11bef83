//! Follows the credentials in the recorded requests: who sends each request, and which request has issued its tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::databases::State;
use crate::http::{Request, Response};

/// Each client and each issuer keeps a copy of the databases.
const CLIENTS_MAX: usize = 100;
const ISSUED_TOKENS_MAX: usize = 300;
/// How many requests may be needed to renew one token. A cookie that changes with each response would need all.
const ISSUERS_MAX: usize = 4;

/// A request whose response has a token that the request itself has not, such as a login.
pub(super) struct Issuer {
    pub(super) request: SentRequest,
    /// The data before it.
    pub(super) state: Arc<State>,
    pub(super) response: Response,
}

#[derive(Clone)]
pub(super) struct SentRequest {
    pub(super) message: Arc<Request>,
    /// The requests that renew its tokens, in the order in which they must be sent.
    pub(super) issuers: Vec<Arc<Issuer>>,
}

/// Joins the issuers of several requests, without repetitions.
pub(super) fn join_issuers<'a>(all: impl IntoIterator<Item = &'a Arc<Issuer>>) -> Vec<Arc<Issuer>> {
    let mut seen = BTreeSet::new();
    all.into_iter().filter(|issuer| seen.insert(Arc::as_ptr(issuer))).cloned().collect()
}

/// A user of the tests, or one session of a user.
pub(super) struct Client {
    credentials: BTreeSet<String>,
    /// One of its successful requests, the data before that, and the number of earlier exchanges.
    pub(super) request: SentRequest,
    pub(super) state: Arc<State>,
    pub(super) position: usize,
}

impl Client {
    fn has_sent(&self, credentials: &[String]) -> bool {
        credentials.iter().all(|value| self.credentials.contains(value))
    }
}

#[derive(Default)]
pub(super) struct Clients {
    all: Vec<Client>,
    issuers: BTreeMap<String, Arc<Issuer>>,
}

impl Clients {
    /// `state` has the data before the request.
    pub(super) fn observe(
        &mut self,
        message: Arc<Request>,
        response: &Response,
        state: &Arc<State>,
        position: usize,
    ) -> SentRequest {
        let secrets = message.secrets();
        let direct = secrets.iter().filter_map(|secret| self.issuers.get(secret));
        let issuers = join_issuers(direct.flat_map(|issuer| issuer.request.issuers.iter().chain([issuer])));
        let request = SentRequest { message, issuers };
        if response.is_failure() {
            return request;
        }
        let issued = Vec::from_iter(response.secrets().iter().filter(|it| !secrets.contains(it)).cloned());
        if request.issuers.len() < ISSUERS_MAX && self.issuers.len() < ISSUED_TOKENS_MAX {
            let issuer = Arc::new(Issuer {
                request: request.clone(),
                state: state.clone(),
                response: response.clone(),
            });
            for token in &issued {
                self.issuers.entry(token.clone()).or_insert_with(|| issuer.clone());
            }
        }
        // A login starts another session. Any other response only refreshes that of its client.
        if !request.message.has_password() {
            let client = Client {
                credentials: issued.into_iter().collect(),
                request: request.clone(),
                state: state.clone(),
                position,
            };
            self.add(client);
        }
        request
    }

    fn add(&mut self, mut new: Client) {
        let credentials = new.request.message.credentials();
        match self.all.iter().position(|client| client.has_sent(&credentials)) {
            _ if credentials.is_empty() => {}
            Some(index) => {
                let known = &mut self.all[index];
                new.credentials.append(&mut known.credentials);
                // Only a request that writes has the client's CSRF token.
                match known.request.message.is_safe() && !new.request.message.is_safe() {
                    true => *known = new,
                    false => known.credentials = new.credentials,
                }
            }
            None if self.all.len() < CLIENTS_MAX => {
                new.credentials.extend(credentials);
                self.all.push(new);
            }
            None => {}
        }
    }

    /// Returns the clients that have not sent this request, starting with those that were closest to it in the tests.
    pub(super) fn others(&self, request: &Request, position: usize) -> Vec<&Client> {
        let credentials = request.credentials();
        let mut others = Vec::from_iter(self.all.iter().filter(|client| !client.has_sent(&credentials)));
        others.sort_by_key(|client| client.position.abs_diff(position));
        others
    }
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;
    use hyper::header::SET_COOKIE;

    use super::*;

    #[test]
    fn refreshed_cookie_belongs_to_the_same_client_and_is_renewed_through_its_login() {
        let mut clients = Clients::default();
        let mut send = |sent: &str, body: &str, set: &str| {
            let request = Request::of("POST", "/", &[("cookie", &format!("sid={sent}"))], body);
            let headers = HeaderMap::from_iter([(SET_COOKIE, format!("sid={set}").parse().unwrap())]);
            clients.observe(Arc::new(request), &Response::new(200, &headers, b""), &Arc::default(), 0)
        };
        send("", "password=1", "ann-first");
        send("ann-first", "", "ann-second");
        let ann = send("ann-second", "", "ann-second");
        send("ann-second", "password=2", "bob-first");
        send("bob-first", "", "bob-first");
        let tokens = Vec::from_iter(ann.issuers.iter().map(|issuer| issuer.response.secrets()[0].as_str()));
        assert_eq!(tokens, ["ann-first", "ann-second"]);
        let others = clients.others(&ann.message, 0);
        assert_eq!(
            Vec::from_iter(others.iter().flat_map(|it| it.request.message.credentials())),
            ["bob-first"]
        );
    }
}
