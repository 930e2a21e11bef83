# shellcheck shell=bash
# usage: bash run_scripts.sh PROGRESS_FILE SCRIPT...
# Runs initialization scripts in one shell, so that a sourced script sees the variables of earlier ones. The names of
# the functions and variables are those that scripts written for the MySQL image use.
set -e -o pipefail
shopt -s nullglob

# mysql_log LEVEL [TEXT...]: without TEXT, logs the standard input.
mysql_log() {
  if [ $# -gt 1 ]; then echo "[$1] [Entrypoint]: ${*:2}"; else echo "[$1] [Entrypoint]: $(cat)"; fi
}
mysql_note() { mysql_log Note "$@"; }
mysql_warn() { mysql_log Warn "$@" >&2; }
mysql_error() {
  mysql_log ERROR "$@" >&2
  exit 1
}

# file_env NAME [DEFAULT]: exports NAME, reading its value from the file in NAME_FILE if that is set.
file_env() {
  local -n _value=$1 _path=$1_FILE
  if [ -n "${_path:-}" ]; then
    [ -z "${_value:-}" ] || mysql_error "both $1 and $1_FILE are set: set only one of them"
    _value=$(cat -- "$_path")
  fi
  export "$1=${_value:-${2:-}}"
  unset "$1_FILE"
}

# docker_process_sql [CLIENT_OPTION...]: runs the SQL of the standard input as root, in MYSQL_DATABASE.
# shellcheck disable=SC2120 # The sourced scripts pass arguments.
docker_process_sql() {
  local password=${MYSQL_ROOT_PASSWORD:-}
  if [ "${1:-}" = --dont-use-mysql-root-password ]; then
    password=
    shift
  fi
  MYSQL_PWD=$password command mysql --no-defaults --protocol=socket --host=localhost --socket="$SOCKET" --user=root \
    --comments --default-character-set=utf8mb4 --max-allowed-packet=1G ${MYSQL_DATABASE:+"--database=$MYSQL_DATABASE"} "$@"
}
# shellcheck disable=SC2034 # Scripts run "${mysql[@]}".
mysql=(docker_process_sql)

# docker_process_init_files FILE...
docker_process_init_files() {
  local _script _reader
  for _script; do
    # A call from a script does not count as progress.
    [ "${FUNCNAME[*]:1}" != main ] || printf %s "$_script" >|"$_progress_file"
    case $_script in
      *.sh) _reader= ;;
      *.sql) _reader='cat' ;;
      *.sql.gz) _reader='gzip -dc' ;;
      *.sql.bz2) _reader='bzip2 -dc' ;;
      *.sql.xz) _reader='xz -dc' ;;
      *.sql.zst) _reader='zstd -dc' ;;
      *)
        mysql_warn "ignoring $_script"
        continue
        ;;
    esac
    mysql_note "running $_script"
    if [ -n "$_reader" ]; then
      # The statement fails even if an earlier script has turned off errexit or pipefail.
      (set -o pipefail && eval "$_reader" <"$_script" | docker_process_sql) || exit
    elif [ -x "$_script" ]; then
      "$_script" || exit
    else
      # shellcheck source=/dev/null
      source "$_script"
    fi
  done
}

_progress_file=$1
shift
docker_process_init_files "$@"
