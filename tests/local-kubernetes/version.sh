# shellcheck shell=bash disable=SC2034
# Which Kubernetes, and where its programs are; sourced by the others. KUBERNETES is a minor version.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/borealis bin=$cache/bin
# The one whose modules are in kube/go.mod: built where it is asked for, and where there are no ready ones.
built=1.37
# Ready programs are taken from conda-forge.
can_install() { command -v micromamba >/dev/null && [ "$(uname -m)" = x86_64 ]; }
oldest=1.29 most_used=1.33
if can_install; then newest=1.34; else newest=$built; fi
KUBERNETES=${KUBERNETES:-$newest}
programs=$cache/kubernetes/$KUBERNETES/bin
