#!/bin/sh
# Runs `go test` with the settings that all make targets share. `make lint` runs go vet, and a cached
# result would hide an intermittent failure. GOGC speeds up the compiler, and does not reach the tests.
GOGC=400 exec go test -vet=off -count=1 -exec 'env -u GOGC' "$@"
