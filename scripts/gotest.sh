#!/bin/sh
# Runs `go test` without its cache of results, for tests that start other programs or choose a new seed.
# `make lint` runs go vet.
exec go test -vet=off -count=1 "$@"
