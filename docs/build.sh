#!/usr/bin/env bash
# Builds the manual into target/book. Fails if SUMMARY.md lists a page that does not exist, or omits one that does.
# mdBook reads a copy of docs/, so that Mermaid's scripts and the rewritten links stay out of the repository.
# Links to source files lead into this checkout. To host the manual, set SOURCE_URL to the address of those files.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$(.ci/conda mdbook mdbook=0.5 mdbook-mermaid=0.17)
PATH=$tools:$PATH
command -v mdbook-mermaid >/dev/null || {
  echo "mdbook-mermaid is missing. Install it with: cargo install mdbook-mermaid" >&2
  exit 1
}
target=${CARGO_TARGET_DIR:-target}
copy=$target/book-source
source_url=${SOURCE_URL:-file://${PWD// /%20}}

rm -rf "$copy"
mkdir -p "$copy"
cp -R book.toml docs "$copy"
rm "$copy/docs/build.sh"

unlisted=0
while read -r page; do
  [ "$page" != SUMMARY.md ] || continue
  grep -qF "]($page)" docs/SUMMARY.md || {
    echo "docs/$page is not in the table of contents. Add it to docs/SUMMARY.md." >&2
    unlisted=1
  }
  # Links to files outside the book, and to SUMMARY.md, go to the source files. mdBook renames README.md to index.html.
  slashes=${page//[^\/]/}
  sed -E \
    -e "s|\]\((\.\./){$((${#slashes} + 1))}|]($source_url/|g" \
    -e "s|\]\((\.\./)*SUMMARY\.md|]($source_url/docs/SUMMARY.md|g" \
    -e 's|\]\(([^):]*)README\.md|](\1index.html|g' \
    "docs/$page" >"$copy/docs/$page"
done < <(find docs -name '*.md' | cut -d / -f 2-)
[ "$unlisted" = 0 ]

output=$(mdbook-mermaid install "$copy" 2>&1) || {
  echo "$output" >&2
  exit 1
}
mdbook build "$copy" --dest-dir "$(realpath "$target")/book"
echo "The manual is in $target/book/index.html"
