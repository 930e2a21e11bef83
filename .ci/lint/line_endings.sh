#!/usr/bin/env bash
# Fails unless .gitattributes makes Git check out every file with the same bytes on Windows as on Linux.
set -euo pipefail
git ls-files --cached --others --exclude-standard --eol | awk -F '\t' '
  $1 ~ /attr\/-text/ { next }
  $1 ~ /[iw]\/(crlf|mixed|-text)/ { print $2 " is binary or has CR LF. Convert it to LF, or mark it -text in .gitattributes."; failed = 1; next }
  $1 !~ /eol=lf/ { print $2 " would get CR LF on Windows. Give it eol=lf in .gitattributes."; failed = 1 }
  END { exit failed }'
