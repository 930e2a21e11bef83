//! An in-memory Kubernetes API server behind a [`kube::Client`]. It stores objects by URL path and checks
//! `resourceVersion` preconditions. It has no watches, and lists only the kinds in [`LISTED_KINDS`] and the
//! `borealis.dev` kinds. Label selectors may only test for equality.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::http::{Method, Request, Response, Uri};
use kube::Client;
use kube::client::Body;
use parking_lot::Mutex;
use serde_json::{Value, json};

const LISTED_KINDS: [&str; 4] = ["/events", "/services", "/endpointslices", "/secrets"];

#[derive(Clone, Default)]
pub(crate) struct MockApiServer(Arc<Mutex<ServerState>>);

#[derive(Default)]
struct ServerState {
    objects: BTreeMap<String, Value>,
    requests: Vec<(Method, String)>,
    last_version: u64,
    forbidden: Option<&'static str>,
}

impl MockApiServer {
    pub(crate) fn client(&self) -> Client {
        let state = self.0.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let state = state.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or_default();
                let (code, body) = state.lock().respond(head.method, &head.uri, body);
                let body = Body::from(body.to_string().into_bytes());
                Ok::<_, Infallible>(Response::builder().status(code).body(body).unwrap())
            }
        });
        Client::new(service, "default")
    }

    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        self.0.lock().objects.get(path).cloned()
    }

    /// Creates or updates an object as another client would.
    pub(crate) fn write(&self, path: &str, patch: Value) {
        self.0.lock().write(path, patch);
    }

    /// Rejects writes to the paths that contain `part`, as a quota or an admission policy would.
    pub(crate) fn forbid_writes(&self, part: Option<&'static str>) {
        self.0.lock().forbidden = part;
    }

    /// Returns the objects whose path contains `part`.
    pub(crate) fn find(&self, part: &str) -> Vec<Value> {
        let state = self.0.lock();
        state
            .objects
            .iter()
            .filter(|(path, _)| path.contains(part))
            .map(|(_, object)| object.clone())
            .collect()
    }

    /// Returns the methods of all requests for `path`, in order.
    pub(crate) fn requests_for(&self, path: &str) -> Vec<Method> {
        let state = self.0.lock();
        state.requests.iter().filter(|(_, other)| other == path).map(|(method, _)| method.clone()).collect()
    }
}

impl ServerState {
    fn respond(&mut self, method: Method, uri: &Uri, body: Value) -> (u16, Value) {
        let path = uri.path();
        self.requests.push((method.clone(), path.to_owned()));
        let path = path.strip_suffix("/status").unwrap_or(path);
        let stored = self.objects.get(path);
        let is_collection = path.rsplit('/').nth(2) == Some("namespaces");
        match method {
            Method::GET
                if is_collection
                    && (path.starts_with("/apis/borealis.dev/")
                        || LISTED_KINDS.iter().any(|kind| path.ends_with(kind))) =>
            {
                let items = self
                    .objects
                    .iter()
                    .filter(|(other, item)| other.starts_with(path) && is_selected(item, uri));
                (200, json!({ "metadata": {}, "items": items.map(|(_, item)| item).collect::<Vec<_>>() }))
            }
            Method::GET if is_collection => (200, json!({ "metadata": {}, "items": [] })),
            Method::GET => stored.map_or_else(|| failure(404, "NotFound"), |object| (200, object.clone())),
            _ if self.forbidden.is_some_and(|part| path.contains(part)) => failure(403, "Forbidden"),
            Method::POST => {
                let name = body["metadata"]["name"].as_str().map(str::to_owned);
                let path = format!("{path}/{}", name.unwrap_or_else(|| self.last_version.to_string()));
                match self.objects.contains_key(&path) {
                    true => failure(409, "AlreadyExists"),
                    false => (201, self.write(&path, body)),
                }
            }
            Method::PATCH if body.is_array() => match stored.cloned().and_then(|it| json_patch(it, &body)) {
                Some(patched) => {
                    self.objects.remove(path);
                    (200, self.write(path, patched))
                }
                None => failure(422, "Invalid"),
            },
            Method::PATCH => {
                let required = &body["metadata"]["resourceVersion"];
                let current = stored.map(|object| &object["metadata"]["resourceVersion"]);
                match required.is_null() || current == Some(required) {
                    true => (200, self.write(path, body)),
                    false => failure(409, "Conflict"),
                }
            }
            _ => failure(405, "MethodNotAllowed"),
        }
    }

    fn write(&mut self, path: &str, patch: Value) -> Value {
        self.last_version += 1;
        let object = self.objects.entry(path.to_owned()).or_default();
        merge(object, patch);
        object["metadata"]["resourceVersion"] = json!(self.last_version.to_string());
        object.clone()
    }
}

fn is_selected(object: &Value, uri: &Uri) -> bool {
    let has_label = |term: &str| {
        let (key, value) = term.split_once('=').expect("the selector tests for equality");
        object["metadata"]["labels"][key] == value
    };
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
        .all(|(name, selector)| name != "labelSelector" || selector.split(',').all(has_label))
}

fn failure(code: u16, reason: &str) -> (u16, Value) {
    (
        code,
        json!({ "kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": reason }),
    )
}

/// Applies a JSON patch (RFC 6902) that tests values, adds a field or removes an element of an array.
fn json_patch(mut object: Value, operations: &Value) -> Option<Value> {
    for operation in operations.as_array()? {
        let (path, value) = (operation["path"].as_str()?, &operation["value"]);
        let (parent, key) = path.rsplit_once('/')?;
        match operation["op"].as_str()? {
            "test" if object.pointer(path).unwrap_or(&Value::Null) == value => {}
            "add" => _ = object.pointer_mut(parent)?.as_object_mut()?.insert(key.to_owned(), value.clone()),
            "remove" => _ = object.pointer_mut(parent)?.as_array_mut()?.remove(key.parse().ok()?),
            _ => return None,
        }
    }
    Some(object)
}

/// Applies a JSON merge patch (RFC 7386).
fn merge(target: &mut Value, patch: Value) {
    match (target, patch) {
        (Value::Object(target), Value::Object(patch)) => {
            for (key, value) in patch {
                if value.is_null() {
                    target.remove(&key);
                } else {
                    merge(target.entry(key).or_insert(Value::Null), value);
                }
            }
        }
        (target, patch) => *target = patch,
    }
}
