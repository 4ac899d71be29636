#!/bin/sh
# Builds an earlier version of the product from git, and prints the path of its binary. What is
# there is left alone.
#
#   scripts/released.sh COMMIT
set -eu
cd "$(dirname "$0")/.."
commit=$(./scripts/commit.sh "$1")
dir=$PWD/.cache/released/$commit
if [ ! -e "$dir/quorate" ]; then
	mkdir -p "$dir/sources"
	git archive "$commit" | tar -x -C "$dir/sources"
	(cd "$dir/sources" && CGO_ENABLED=0 go build -trimpath -o "$dir/quorate.new" ./cmd/quorate) >&2
	rm -rf "$dir/sources"
	mv "$dir/quorate.new" "$dir/quorate"
fi
echo "$dir/quorate"
