#!/bin/sh
# An ordinary API test of the order service at $SERVER_URL.
set -e
for order in 1 2; do
  curl --fail --silent --show-error -X PUT -d '{"product": 1, "quantity": 2}' "$SERVER_URL/orders/$(date +%s)-$order"
done
