#!/bin/bash
# Prints the packages with tests that belong to some groups, in the order in which they should start.
# The script fails if a pattern selects no package.
#
#   scripts/packages.sh GROUP...
set -euo pipefail
cd "$(dirname "$0")/.."

# A package belongs to the first row that matches it. As in Go, "/..." stands for a folder tree.
# Slow packages come first in their group. Within a tree, those are the packages with the most test files.
#
#   simulation  runs simulated clusters
#   concurrent  holds the package tests, which `make test` runs plainly and `make check` with the race detector
#   sequential  starts no goroutine, so the race detector would only make it five times slower
#   core        runs real processes in `make test`, and needs only Go
#   e2e         runs real processes in `make check`, without the race detector. ZooKeeper's client library has a data
#               race when it restores its watches after a reconnect (conn.go, lastZxid).
table='
simulation  test/sim/...
sequential  internal/migrate internal/config/... internal/broker/queue internal/cluster/recovery internal/console/charts
sequential  internal/codec/amqp internal/codec/mqtt internal/codec/openwire internal/codec/payload internal/codec/stomp
sequential  internal/console/messagejson
sequential  internal/message/selector internal/migrate/amqstore internal/protocol/amqp/mapping
concurrent  internal/node internal/broker/... internal/storage/store internal/cli test/client
core        test/released test/beside test/permissions test/payloads
e2e         test internal/cluster/election/zookeeper test/combinations/... test/...
concurrent  ...
'

module=$(go list -m)
listed=$(go list -f '{{.ImportPath}} {{len .TestGoFiles}} {{len .XTestGoFiles}}' ./...)
tested=$(awk '$2 + $3 { print $2 + $3, $1 }' <<<"${listed//$module\//}" | sort -s -rn | cut -d' ' -f2)

# matches PACKAGE PATTERN
# shellcheck disable=SC2053 # the dots become a glob
matches() { [[ $1 == "$2" || $1/ == ${2/%.../*} ]]; }

declare -A taken=()
wanted=()
while read -r group patterns; do
	for pattern in $patterns; do
		before=${#taken[@]}
		for package in $tested; do
			if [ -z "${taken[$package]:-}" ] && matches "$package" "$pattern"; then
				taken[$package]=yes
				[[ " $* " != *" $group "* ]] || wanted+=("./$package")
			fi
		done
		[ ${#taken[@]} != "$before" ] || { echo "$0: the pattern $pattern selects no package with tests" >&2; exit 1; }
	done
done <<<"$table"
echo "${wanted[@]}"
