#!/usr/bin/env bash
# usage: packages/files.sh FOLDER PROGRAM...
# Lays out the image's files in FOLDER: the programs and their shared libraries, the MySQL clients, a shell for
# initialization scripts, and the licence texts of all of them. The host must be a Debian with mariadb-client, bash, zstd
# and busybox. `borealis` is installed as borealis-node, with links for its other names.
set -euo pipefail
root=$1
shift
source=$(cd "$(dirname "$0")/.." && pwd)
from_host=()
rm -rf "$root"
mkdir -p "$root"/{usr/{bin,lib,lib64,local/bin},etc/mysql/conf.d,docker-entrypoint-initdb.d,var/lib/mysql,data,tmp,run/mysqld,root}
for name in bin lib lib64; do ln -s "usr/$name" "$root/$name"; done
for name in sbin usr/sbin; do ln -s /usr/bin "$root/$name"; done
root=$(readlink -f "$root")
# Whoever runs it may write there; a volume takes that over from the folder.
chmod 1777 "$root"/{var/lib/mysql,data,tmp,run}

# program FILE [NAME]: with Debian's libraries. The host may prefer others, such as those of a newer GCC, in a directory
# that the image's loader does not search.
program() {
  local library
  install -m 755 "$(readlink -f "$1")" "$root/usr/bin/${2:-$(basename "$1")}"
  from_host+=("$(readlink -f "$1")")
  strip "$root/usr/bin/${2:-$(basename "$1")}" 2>/dev/null || true
  while read -r library; do
    [ -e "$root$library" ] || install -D -m 755 "$(readlink -f "$library")" "$root$library"
    from_host+=("$(readlink -f "$library")")
  done < <(LD_LIBRARY_PATH=/lib/$(uname -m)-linux-gnu ldd "$1" 2>/dev/null | grep -o '/[^ ]*')
}
for file; do
  case $(basename "$file") in
    borealis)
      program "$file" borealis-node
      ln -s borealis-node "$root/usr/bin/borealis-operator"
      ;;
    *) program "$file" ;;
  esac
done
# here NAME...: those programs of this machine.
here() {
  local name
  for name; do
    program "$(command -v "$name" || {
      echo "$name is missing: install mariadb-client, bash, zstd and busybox-static" >&2
      exit 1
    })"
  done
}
here bash busybox mysql mysqladmin mysqldump zstd
for name in $(busybox --list); do
  [ -e "$root/usr/bin/$name" ] || ln -s busybox "$root/usr/bin/$name"
done
[ ! -e "$root/usr/bin/borealis-operator" ] || ln -s borealis-operator "$root/usr/bin/kubectl-aurora"
install -m 755 "$source/packages/docker-entrypoint.sh" "$root/usr/local/bin/"
ln -s usr/local/bin/docker-entrypoint.sh "$root/entrypoint.sh"
# This is a copy, because users replace the entry point with a script that runs mysqld.
install -m 755 "$source/packages/docker-entrypoint.sh" "$root/usr/bin/mysqld"
install -m 755 "$source/packages/mysql_tzinfo_to_sql.sh" "$root/usr/bin/mysql_tzinfo_to_sql"
# The server replaces the first link with its socket. On a read-only file system, it listens at the link's target.
ln -s /var/lib/mysql/mysql.sock "$root/run/mysqld/mysqld.sock"
ln -s /run/mysqld/mysqld.sock "$root/tmp/mysql.sock"
ln -s ../run "$root/var/run"
chmod 777 "$root/run/mysqld"
authorities=/etc/ssl/certs/ca-certificates.crt
[ ! -e "$authorities" ] || install -D -m 644 "$authorities" "$root$authorities"
for terminal in /{lib,usr/share}/terminfo/{l/linux,s/screen,t/tmux*,x/xterm,x/xterm-256color}; do
  [ ! -e "$terminal" ] || install -D -m 644 "$terminal" "$root$terminal"
done

# dpkg knows a library by its path before or after the merge of /lib into /usr/lib.
from_host+=(/usr/sbin/update-ca-certificates /lib/terminfo/x/xterm)
mapfile -t packages < <({ dpkg-query --search "${from_host[@]}" "${from_host[@]#/usr}" 2>/dev/null || true; } \
  | grep -v '^diversion' | cut -d : -f 1 | sort -u)
[ ${#packages[@]} -gt 0 ] || {
  echo "$0: dpkg does not know the files for the image, so their licences are unknown; build the image on Debian" >&2
  exit 1
}
install -D -m 644 -t "$root/licenses" "$source"/{LICENSE,NOTICE}
python3 "$source/packages/licenses.py" >"$root/licenses/THIRD-PARTY-LICENSES"
mkdir -p "$root/usr/share"
cp -RL /usr/share/common-licenses "$root/usr/share/"
for package in "${packages[@]}"; do
  install -D -m 644 "/usr/share/doc/$package/copyright" "$root/licenses/debian/$package"
done
{
  echo "The image contains files of these packages, unmodified except that binaries are stripped. Their licences are in"
  echo "/licenses/debian. To get the source code, run 'apt-get source SOURCE=VERSION' on the distribution named below."
  grep '^PRETTY_NAME=' /etc/os-release
  # shellcheck disable=SC2016 # dpkg-query expands these.
  dpkg-query --show --showformat '${Package} ${Version}, source: ${source:Package}=${source:Version}\n' "${packages[@]}"
} >"$root/licenses/PACKAGES"

printf '%s\n' 'root:x:0:0:root:/root:/bin/bash' 'mysql:x:999:999::/var/lib/mysql:/bin/bash' \
  'nonroot:x:65532:65532::/tmp:/bin/bash' >"$root/etc/passwd"
printf '%s\n' 'root:x:0:' 'mysql:x:999:' 'nonroot:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
printf '%s\n' '[client]' 'socket=/var/run/mysqld/mysqld.sock' '' '!includedir /etc/mysql/conf.d/' >"$root/etc/my.cnf"
