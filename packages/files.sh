#!/usr/bin/env bash
# usage: packages/files.sh FOLDER PROGRAM...
# Lays out the image's files in FOLDER: the programs with the libraries that they are linked with, MySQL's clients, and a
# shell for scripts of a first start. It takes them from this machine, a Debian with mariadb-client, bash and busybox. With
# borealis-unpack among the programs, and borealis-pack beside it, the clients take 8 MB with their libraries, and 23 without.
# `borealis` becomes borealis-node, and the others are links to it.
set -euo pipefail
root=$1
shift
rm -rf "$root"
mkdir -p "$root"/{usr/{bin,lib,lib64},etc/mysql/conf.d,docker-entrypoint-initdb.d,var/lib/mysql,data,tmp,run,root}
for name in bin lib lib64; do ln -s "usr/$name" "$root/$name"; done
for name in sbin usr/sbin; do ln -s /usr/bin "$root/$name"; done
root=$(readlink -f "$root")
# Whoever runs it may write there; a volume takes that over from the folder.
chmod 1777 "$root"/{var/lib/mysql,data,tmp,run}

# program FILE [NAME]: with its libraries.
program() {
  local library
  install -m 755 "$(readlink -f "$1")" "$root/usr/bin/${2:-$(basename "$1")}"
  strip "$root/usr/bin/${2:-$(basename "$1")}" 2>/dev/null || true
  while read -r library; do
    [ -e "$root$library" ] || install -D -m 755 "$(readlink -f "$library")" "$root$library"
  done < <(ldd "$1" 2>/dev/null | grep -o '/[^ ]*')
}
for file; do
  case $(basename "$file") in
    borealis)
      program "$file" borealis-node
      ln -s borealis-node "$root/usr/bin/borealis-operator"
      ;;
    borealis-unpack)
      program "$file"
      pack=$(dirname "$file")/borealis-pack
      ;;
    *) program "$file" ;;
  esac
done
# here NAME...: those programs of this machine.
here() {
  local name
  for name; do
    program "$(command -v "$name" || {
      echo "$name is missing: install mariadb-client, bash and busybox-static" >&2
      exit 1
    })"
  done
}
here bash busybox
others=$(find "$root/usr/lib" "$root/usr/lib64" -type f)
clients=(mysql mysqladmin mysqldump)
here "${clients[@]}"
if [ -e "$root/usr/bin/borealis-unpack" ]; then
  packed=()
  for name in "${clients[@]}"; do
    files=$root/usr/bin/$name
    while read -r library; do
      library=$(readlink -f "$root$library")
      grep -qxF "$library" <<<"$others" || files+=,$library
    done < <(ldd "$files" | grep -o '/[^ ]*')
    packed+=("$files")
  done
  mkdir "$root/usr/lib/packed"
  "$pack" "$root/usr/lib/packed" "${packed[@]}"
  for name in "${clients[@]}"; do ln -sf borealis-unpack "$root/usr/bin/$name"; done
fi
for name in $(busybox --list); do
  [ -e "$root/usr/bin/$name" ] || ln -s busybox "$root/usr/bin/$name"
done
[ ! -e "$root/usr/bin/borealis-operator" ] || ln -s borealis-operator "$root/usr/bin/kubectl-aurora"
authorities=/etc/ssl/certs/ca-certificates.crt
[ ! -e "$authorities" ] || install -D -m 644 "$authorities" "$root$authorities"
for terminal in /{lib,usr/share}/terminfo/{l/linux,s/screen,t/tmux*,x/xterm,x/xterm-256color}; do
  [ ! -e "$terminal" ] || install -D -m 644 "$terminal" "$root$terminal"
done

printf '%s\n' 'root:x:0:0:root:/root:/bin/bash' 'mysql:x:999:999::/var/lib/mysql:/bin/bash' \
  'nonroot:x:65532:65532::/tmp:/bin/bash' >"$root/etc/passwd"
printf '%s\n' 'root:x:0:' 'mysql:x:999:' 'nonroot:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
# Somebody may put a file of his own in the place of one of them.
for file in my.cnf mysql/my.cnf; do
  printf '%s\n' '# Clients find the cluster here, by its port.' '[client]' 'protocol=tcp' >"$root/etc/$file"
done
