"""Where AWS's clients find the API."""

from backends import BACKEND

# The endpoint is always explicit and on loopback, so that a run by hand cannot reach Amazon either.
HERE = {
    "endpoint_url": f"http://127.0.0.1:{BACKEND.api_port}",
    "region_name": "eu-west-1",
    "aws_access_key_id": BACKEND.access_key[0],
    "aws_secret_access_key": BACKEND.access_key[1],
}
# By default, waiters poll every 30 s. Frequent polls also show whether `available` is reported too early.
SOON = {"Delay": 0.1, "MaxAttempts": 1_800}
