# shellcheck shell=bash
# Sourced by the suites.

# skipped REASON: reports that a suite, or a part of one, cannot run. Fails if CI is set.
skipped() {
  echo "skipped: $*"
  [ -z "${CI:-}" ] || {
    echo "FAIL  nothing may be skipped when CI is set"
    return 1
  }
}
