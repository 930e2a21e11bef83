#!/usr/bin/env bash
# Fails if a file names the project's future repository, or its owner's images or pages. Nothing is published there,
# and anyone could register the name. Only `repository` in Cargo.toml has the address.
set -euo pipefail
owner=$(sed -n 's|^repository = "https://[^/]*/\([^/]*\)/.*|\1|p' Cargo.toml)
[ -n "$owner" ] || {
  echo "Cargo.toml has no repository of the form https://HOST/OWNER/NAME" >&2
  exit 1
}
# The values of earlier releases are a record, and _image.tpl names their default image in order never to pull it.
exempt=(':!Cargo.toml' ':!charts/released' ':!charts/borealis-operator/templates/_image.tpl')
if git grep --untracked -I --line-number --only-matching --ignore-case -E "[/:]${owner}/|${owner}\.github\.io" -- "${exempt[@]}"; then
  echo "These lines depend on an address that is not published. Use a path in the checkout instead." >&2
  exit 1
fi
