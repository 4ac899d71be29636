#!/bin/bash
# Runs a go test command. If tests fail, it repeats the first lines of each failure at the end,
# because the logs of the nodes and of ZooKeeper can fill thousands of lines.
set -uo pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT
"$@" 2>&1 | tee "$log" && exit 0
echo "Summary of the failures:"
grep -a -E -A4 --no-group-separator '^ *--- FAIL|^panic: |^fatal error: |\[(build|setup) failed\]$' "$log" | cut -c1-300
exit 1
