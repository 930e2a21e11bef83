"""The forum's ordinary API test: Ann writes a post, and Bob likes it."""

import json
import os
from http.client import HTTPConnection
from typing import Any


def send(path: str, user: str, **body: object) -> Any:
    connection = HTTPConnection(os.environ["SERVER_URL"].removeprefix("http://"))
    connection.request("POST", path, json.dumps(body), {"Authorization": user})
    return json.load(connection.getresponse())


post = send("/posts", "user-ann", text="Hello")
assert send("/likes", "user-bob", post_id=post["post_id"]) == {"likes": 1}
