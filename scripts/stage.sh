#!/bin/bash
# Runs the stages of `make test`, `make check` and `make test-all`, and prints their summary. DIR receives
# the output of each stage in NAME.log, and its result in NAME.result.
#
#   scripts/stage.sh DIR begin
#   scripts/stage.sh DIR run NAME COMMAND...
#   scripts/stage.sh DIR summary NAME...        fails unless every stage has passed
set -euo pipefail
dir=${1:-} action=${2:-}

minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

elapsed() { minutes $(($(date +%s) - $(cat "$dir/began"))); }

# run prints only progress lines, because stages run concurrently and a failed test prints the logs of its nodes.
run() {
	local name=$1 result=passed
	shift
	echo "[$(elapsed)] $name: started"
	"$@" 2>&1 | tee "$dir/$name.log" | sed -nuE '/^(ok +|FAIL)\t|^(deps|build): /p' || result=FAILED
	# The second line has the user and system time of the finished children, as in 1m2.345s.
	times >"$dir/$name.times"
	echo "$result $SECONDS $(awk -F'[ms]' 'NR == 2 { print int(60 * ($1 + $3) + $2 + $4) }' "$dir/$name.times")" >"$dir/$name.result"
	echo "[$(elapsed)] $name: $result"
	[ $result = passed ]
}

# failures prints the first lines of each failed test, or else the end of the log. Continuous
# integration keeps no files, so it gets the whole log first.
failures() {
	[ -z "${CI:-}" ] || cat "$1"
	printf '\nFailures in %s:\n' "$1"
	grep -aE -m6 -A6 '^(Previous )?([Rr]ead|[Ww]rite) at 0x' "$1" || true # the two sides of a data race
	{ grep -aE -A8 '^ *--- FAIL|^panic: |^fatal error: |^# ' "$1" || tail -n 40 "$1"; } | cut -c1-300
}

summary() {
	local name result time processor skipped table all_processor=0 failed=0 format='%-22s %-8s %6s %10s  %s\n'
	# shellcheck disable=SC2059
	row() { table+=$(printf "$format" "$@")$'\n'; }
	row stage result time processor
	for name in "$@"; do
		result='not run' time=0 processor=0 skipped=''
		if [ -e "$dir/$name.result" ]; then
			read -r result time processor <"$dir/$name.result"
			skipped=$(sed -nE 's/^ *--- SKIP: ([^ ]+).*/\1/p' "$dir/$name.log" | sort -u | paste -sd' ' | sed -E 's/^(.{100}).+/\1.../')
		fi
		[ "$result" != FAILED ] || failures "$dir/$name.log"
		[ "$result" = passed ] || failed=$((failed + 1))
		all_processor=$((all_processor + processor))
		row "$name" "$result" "$(minutes "$time")" "$(minutes "$processor")" "${skipped:+skipped: $skipped}"
	done
	row total '' "$(elapsed)" "$(minutes $all_processor)" "logs: $dir"
	printf '\n%s\nStages: %d passed, %d failed\n' "$table" $(($# - failed)) $failed
	[ $failed = 0 ]
}

case $action in
begin)
	mkdir -p "$dir"
	rm -f "$dir"/*.log "$dir"/*.result "$dir"/*.times
	date +%s >"$dir/began"
	;;
run) run "${@:3}" ;;
summary) summary "${@:3}" ;;
*)
	echo "usage: scripts/stage.sh DIR begin | run NAME COMMAND... | summary NAME..." >&2
	exit 2
	;;
esac
