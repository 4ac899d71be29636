#!/bin/bash
# Runs the rows of test/suites.txt for the Makefile. That file describes its columns.
#
#   scripts/suite.sh suite|bench|record NAME   runs one row; without a known NAME, lists the rows
#   scripts/suite.sh all [NAME...]             runs the suites at their modest sizes, and prints a summary
set -euo pipefail
cd "$(dirname "$0")/.."
table=test/suites.txt

# rows KIND prints the first line of each row without its kind, and without spaces around the bars.
rows() { sed -nE "s/ *\| */|/g; s/^$1 +//p" $table; }

list() {
	rows "$1" | while IFS='|' read -r name _ defaults _ description; do
		printf '  %-20s %s%s\n' "$name" "$description" "${defaults:+ ($defaults)}"
	done
}

# select_row KIND NAME sets the variables needs, defaults, modest and commands, or lists the rows and exits.
select_row() {
	local name
	while IFS='|' read -r name needs defaults modest _; do
		[ "$name" = "$2" ] || continue
		commands=$(awk -v kind="$1" -v name="$2" '/^[a-z]/ { chosen = $1 == kind && $2 == name } chosen && /^\t/' $table)
		return
	done < <(rows "$1")
	echo "make $1 NAME=... accepts these names, and the variables in parentheses:"
	list "$1"
	[ "$2" != list ] || exit 0
	exit 2
}

run() {
	local assignments assignment variable
	select_row "$1" "$2"
	eval "assignments=($defaults)"
	for assignment in "${assignments[@]}"; do
		variable=${assignment%%=*}
		[ -n "${!variable:-}" ] || export "${assignment?}"
	done
	# shellcheck disable=SC2086 # needs is a list of targets
	[ -z "$needs" ] || make $needs
	eval "set -- ${ARGS:-}"
	exec bash -eux -c "$commands" "$table" "$@"
}

run_all() {
	local name names=("$@") assignments logs=.cache/test-all
	[ $# != 0 ] || mapfile -t names < <(rows suite | awk -F'|' '$4 != "never" { print $1 }')
	for name in "${names[@]}"; do
		select_row suite "$name"
	done
	scripts/stage.sh $logs begin
	# The summary reports each stage that has failed.
	scripts/stage.sh $logs run deps make deps || true
	scripts/stage.sh $logs run build make build || true
	for name in "${names[@]}"; do
		select_row suite "$name"
		eval "assignments=(${modest#never})"
		scripts/stage.sh $logs run "$name" env "${assignments[@]}" scripts/suite.sh suite "$name" || true
	done
	scripts/stage.sh $logs summary deps build "${names[@]}"
}

case ${1:-} in
suite | bench | record) run "$1" "${2:-}" ;;
all) run_all "${@:2}" ;;
*)
	echo "usage: scripts/suite.sh suite|bench|record NAME | all [NAME...]" >&2
	exit 2
	;;
esac
