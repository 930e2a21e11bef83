"""Realms, clients, roles, groups, users and their logins through Keycloak's own interface; one line for each thing done."""

import json
import sys
import urllib.error
import urllib.parse
import urllib.request

address, password = sys.argv[1:]
token = None


def out(name, value):
    print(name, json.dumps(value, ensure_ascii=False, sort_keys=True), flush=True)


def ask(method, path, body=None, form=None):
    """Status and answer."""
    data = urllib.parse.urlencode(form).encode() if form else None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/x-www-form-urlencoded" if form else "application/json"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    try:
        with urllib.request.urlopen(urllib.request.Request(address + path, data, headers, method=method)) as answer:
            text = answer.read()
            return answer.status, json.loads(text) if text else answer.headers.get("Location", "").rsplit("/", 1)[-1]
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode(errors="replace")[:200]


def login(realm, **form):
    return ask("POST", f"/realms/{realm}/protocol/openid-connect/token", form={"grant_type": "password", **form})


def administrator():
    """A token with all rights that there are by now."""
    return login("master", client_id="admin-cli", username="admin", password=password)[1]["access_token"]


token = administrator()
out(
    "realm",
    ask(
        "POST",
        "/admin/realms",
        {
            "realm": "shop",
            "enabled": True,
            "displayName": "Läden",
            "eventsEnabled": True,
            "adminEventsEnabled": True,
            "bruteForceProtected": True,
            "quickLoginCheckMilliSeconds": 60000,
        },
    ),
)
out("again", ask("POST", "/admin/realms", {"realm": "shop"})[0])
token = None
token = administrator()
realm = "/admin/realms/shop"
out(
    "client",
    ask(
        "POST",
        f"{realm}/clients",
        {
            "clientId": "app",
            "publicClient": True,
            "directAccessGrantsEnabled": True,
            "redirectUris": ["http://localhost/*"],
            "attributes": {"a": "é"},
        },
    )[0],
)
out("clients", sorted(one["clientId"] for one in ask("GET", f"{realm}/clients")[1]))
for role in ("buyer", "seller"):
    out("role", ask("POST", f"{realm}/roles", {"name": role, "description": "x" * 200})[0])
roles = {one["name"]: one for one in ask("GET", f"{realm}/roles?search=el")[1]}
out("roles", sorted(roles))
group = ask("POST", f"{realm}/groups", {"name": "staff", "attributes": {"floor": ["1", "2"]}})[1]
out("child", ask("POST", f"{realm}/groups/{group}/children", {"name": "night"})[0])
users = {}
for number in range(12):
    user = {
        "username": f"user{number}",
        "email": f"u{number}@x.test",
        "firstName": "Ünal" if number % 3 else "Ann",
        "lastName": f"L{number}",
        "enabled": number != 5,
        "emailVerified": True,
        "credentials": [{"type": "password", "value": f"secret{number}", "temporary": False}],
    }
    status, users[number] = ask("POST", f"{realm}/users", user)
    out("user", status)
out("same user", ask("POST", f"{realm}/users", {"username": "USER1"}))
out("found", [one["username"] for one in ask("GET", f"{realm}/users?search=ann&first=1&max=2")[1]])
out("by email", [one["username"] for one in ask("GET", f"{realm}/users?email=u7@x.test&exact=true")[1]])
out("counted", ask("GET", f"{realm}/users/count?enabled=true")[1])
out("joined", ask("PUT", f"{realm}/users/{users[1]}/groups/{group}")[0])
out("given", ask("POST", f"{realm}/users/{users[1]}/role-mappings/realm", [roles["seller"]])[0])
out("members", [one["username"] for one in ask("GET", f"{realm}/groups/{group}/members")[1]])
out("sellers", [one["username"] for one in ask("GET", f"{realm}/roles/seller/users")[1]])
kept, token = token, None
out(
    "logins",
    [
        login("shop", client_id="app", username=f"user{number}", password=f"secret{number}", scope="openid")[0]
        for number in (1, 2, 5)
    ],
)
out("wrong", [login("shop", client_id="app", username="user3", password="x")[0] for _ in range(2)])
status, session = login("shop", client_id="app", username="u1@x.test", password="secret1", scope="openid")
token = session["access_token"]
out(
    "who",
    {
        key: value
        for key, value in ask("GET", "/realms/shop/protocol/openid-connect/userinfo")[1].items()
        if key != "sub"
    },
)
token = None
out(
    "refreshed",
    ask(
        "POST",
        "/realms/shop/protocol/openid-connect/token",
        form={"grant_type": "refresh_token", "client_id": "app", "refresh_token": session["refresh_token"]},
    )[0],
)
token = kept
out("sessions", len(ask("GET", f"{realm}/users/{users[1]}/sessions")[1]))
out("events", sorted(one["type"] for one in ask("GET", f"{realm}/events?max=100")[1]))
out("admin events", len(ask("GET", f"{realm}/admin-events?max=100&operationTypes=CREATE")[1]))
out("changed", ask("PUT", f"{realm}/users/{users[2]}", {"firstName": "Neu", "lastName": "L", "email": "u2@x.test"})[0])
out("name", ask("GET", f"{realm}/users/{users[2]}")[1]["firstName"])
out("logged out", ask("POST", f"{realm}/users/{users[1]}/logout")[0])
out("user gone", ask("DELETE", f"{realm}/users/{users[1]}")[0])
out("exported", sorted(ask("POST", f"{realm}/partial-export?exportClients=true&exportGroupsAndRoles=true", {})[1])[:20])
out("realm gone", ask("DELETE", realm)[0])
out("left", [one["realm"] for one in ask("GET", "/admin/realms")[1]])
