#!/bin/sh
# Compares the exported Go API of the work tree with that of a released commit. The check fails
# on an incompatible change and on a new importable package outside internal/.
#
#   scripts/api.sh COMMIT
set -eu
cd "$(dirname "$0")/.."
released=${1:?usage: scripts/api.sh COMMIT}
commit=$(./scripts/commit.sh "$released")
go=${GO:-go}
module=$("$go" list -m)
apidiff=$("$go" tool -modfile=tools/go.mod -n apidiff)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# These are the settings of `make build`, so both targets share the build cache.
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath"

# The format of export data depends on the versions of Go and apidiff.
tools=$({ "$go" version && cat tools/go.mod; } | cksum | cut -d' ' -f1)
baseline=.cache/api/$commit-$tools
if [ ! -e "$baseline" ]; then
	mkdir -p "$tmp/released" .cache/api
	git archive -o "$tmp/released.tar" "$commit"
	tar -xf "$tmp/released.tar" -C "$tmp/released"
	(cd "$tmp/released" && "$apidiff" -m -w "$tmp/old.api" "$module")
	cp "$tmp/old.api" "$baseline.$$"
	mv "$baseline.$$" "$baseline"
fi
"$apidiff" -m -w "$tmp/new.api" "$module"

# apidiff exits with 0 whatever it finds, so its output decides.
"$apidiff" -m "$baseline" "$tmp/new.api" >"$tmp/changes" 2>"$tmp/errors" || {
	cat "$tmp/errors" >&2
	exit 1
}
sed -n '/^Incompatible changes:/,/^Compatible changes:/s/^- /incompatible change: /p' "$tmp/changes" >"$tmp/findings"

# A command, or a directory that holds only tests, cannot be imported and has no API.
"$go" list -f '{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}' ./... >"$tmp/importable"
sed -n 's/^- package \(.*\): added$/\1/p' "$tmp/changes" | grep -Fx -f "$tmp/importable" |
	sed 's|.*|new public package: &: move it below internal/|' >>"$tmp/findings"

if [ -s "$tmp/findings" ]; then
	cat "$tmp/findings" >&2
	echo "The Go API must stay compatible with $released. CONTRIBUTING.md has the rules." >&2
	exit 1
fi
