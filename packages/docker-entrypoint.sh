#!/bin/bash
# The image's entry point, which is also installed as `mysqld`. It starts the cluster, or runs another command as given.
_main() {
  # `borealis-node` would take these options for a request for its own help or version.
  case ${1:-} in --help | -h* | --version | -V) set -- mysqld "$@" ;; esac
  # Without a port, --console is MySQL's option.
  if [[ ${1:-} = -* && " $* " =~ \ --console\ ([^0-9]|$) ]]; then set -- mysqld "$@"; fi
  exec borealis-node container --run-as=999 --default-socket=/var/run/mysqld/mysqld.sock "$@"
}

# A wrapper may source this file and then call _main.
if [ "${BASH_SOURCE[0]}" = "$0" ]; then
  [ "${0##*/}" != mysqld ] || set -- mysqld "$@"
  _main "$@"
fi
