#!/bin/bash
# Runs a go test command, and runs it up to twice more if the race detector itself has crashed.
# With Go 1.26, the detector rarely gets a SIGSEGV while the runtime fires a timer in a synctest bubble.
# A further run takes the results of the packages that passed from the test cache.
set -uo pipefail
log=$(mktemp)
trap 'rm -f "$log"' EXIT
in_timer='^goroutine 0 .*\[idle, synctest bubble|\^ <runtime\.\(\*timer\)\.unlockAndRun'
for _ in 1 2; do
	"$@" 2>&1 | tee "$log" && exit 0
	if ! grep -Eq "$in_timer" "$log" || ! grep -q '^SIGSEGV' "$log" || grep -q '^ *--- FAIL' "$log"; then
		exit 1
	fi
	echo "The race detector has crashed in the Go runtime. The failed packages run again."
done
"$@"
