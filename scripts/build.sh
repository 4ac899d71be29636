#!/bin/bash
# Builds the program with the given flags of `go build`, and prints the progress of a long build.
set -euo pipefail
cd "$(dirname "$0")/.."

total=$(go list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' ./cmd/quorate | wc -w)
started=0
# With -v, Go prints the name of each package that it compiles. Every other line contains a space.
go build -v "$@" ./cmd/quorate 2>&1 | while IFS= read -r line; do
	if [[ $line == *[[:space:]]* ]]; then
		echo "$line" >&2
	elif ((started++ % 25 == 0)); then
		echo "build: package $started of $((total))"
	fi
done
