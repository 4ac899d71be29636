#!/bin/sh
# Prints the full id of an earlier commit. A shallow clone first fetches its history. If the commit
# is missing all the same, the script explains how to get it.
#
#   scripts/commit.sh COMMIT
set -eu
cd "$(dirname "$0")/.."
name=${1:?usage: scripts/commit.sh COMMIT}
if [ ! -e .git ]; then
	echo "This target needs commit $name, but this directory is not a git clone. Run it in a clone of the repository." >&2
	exit 1
fi
shallow=$(git rev-parse --is-shallow-repository)
if git rev-parse --quiet --verify "$name^{commit}"; then
	exit 0
elif [ "$shallow" = true ]; then
	echo "This target needs commit $name, which this shallow clone lacks. Running: git fetch --unshallow" >&2
	git fetch --quiet --unshallow >&2 && git rev-parse --verify "$name^{commit}" && exit 0
else
	echo "This target needs commit $name, which this clone lacks. Check the name, or run: git fetch" >&2
fi
exit 1
