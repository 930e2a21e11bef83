# shellcheck shell=bash disable=SC2154
# Runs the manual's Compose files as they are written, with a script in the place of the reader's application. Sourced by
# container.sh.

get_compose() {
  [ -n "${COMPOSE:-}" ] || docker compose version || [ -x "$libraries/compose/bin/docker-compose" ] \
    || micromamba create --yes --quiet --prefix "$libraries/compose" --channel conda-forge docker-compose=5
}

# run_compose_file PAGE SERVICE SCRIPT ENTRYPOINT: prints the output of SERVICE, and returns its exit code. The
# application's image is the database's with SCRIPT and that entry point.
run_compose_file() {
  local project=$work/compose compose=(docker compose) service code=0
  docker compose version >/dev/null 2>&1 || compose=("$libraries/compose/bin/docker-compose")
  [ -z "${COMPOSE:-}" ] || compose=("$COMPOSE")
  compose+=(--project-name "$name" --file "$project/compose.yaml" --file "$project/images.yaml")
  rm -rf "$project" && mkdir "$project" && install -m 755 "$tests/$3" "$project/application" || return 2
  awk '/^services:$/ { is_inside = 1 } is_inside && /^```/ { exit } is_inside' "$root/$1" >"$project/compose.yaml"
  # The name borealis:dev may belong to another image on this host.
  {
    echo "services:"
    echo "  shop: {image: '$compose_application'}"
    while read -r service; do echo "  $service {image: '$image'}"; done \
      < <(awk '/^  [a-z]+:$/ { service = $1 } $0 == "    image: borealis:dev" { print service }' "$project/compose.yaml")
  } >"$project/images.yaml"
  printf '%s\n' "FROM $image" 'COPY application /' "ENTRYPOINT $4" >"$project/Dockerfile"
  # Compose itself builds only with a buildx plugin.
  engine build --quiet --tag "$compose_application" "$project" >/dev/null || return 2
  timeout 400 "${compose[@]}" up --no-build --exit-code-from "$2" || code=$?
  "${compose[@]}" logs --no-log-prefix "$2"
  "${compose[@]}" down --volumes --timeout 1 >/dev/null 2>&1
  engine rmi --force "$compose_application" >/dev/null 2>&1
  return $code
}

of_compose() {
  local report code=0
  run_compose_file docs/getting-started/container.md shop shop.sh '["/application"]' || return 1
  report=$(run_compose_file docs/development/test-command.md test orders.sh \
    '["nc", "-ll", "-p", "8000", "-e", "/application"]' 2>&1) || code=$?
  echo "$report"
  [[ $code == 1 && $report == *"Applied twice"* ]] && grep -qE '^  ok +Failover' <<<"$report"
}
