#!/bin/sh
# Installs what the tests drive, from Debian's packages and npm: a real ZooKeeper
# and clients that this project did not write. What is there is left alone.
# Tests that miss something are skipped, and say what.
set -eu
cd "$(dirname "$0")/.."

# Continuous integration must not pass with fewer tests.
unavailable() {
	echo "deps: $1 cannot be installed, so some checks are skipped"
	[ -z "${CI:-}" ] || exit 1
}

missing="zookeeper python3-stomp libnet-stomp-perl python3-qpid-proton slapd nftables haproxy"
command -v node >/dev/null 2>&1 || missing="$missing nodejs"
command -v npm >/dev/null 2>&1 || missing="$missing npm"
command -v ip >/dev/null 2>&1 || missing="$missing iproute2"
command -v javac >/dev/null 2>&1 || missing="$missing default-jdk-headless"
command -v mvn >/dev/null 2>&1 || missing="$missing maven"
command -v chromium >/dev/null 2>&1 || missing="$missing chromium"
command -v shellcheck >/dev/null 2>&1 || missing="$missing shellcheck"
python3 -c 'import ensurepip' >/dev/null 2>&1 || missing="$missing python3-venv"
# The race detector needs a C compiler; the binary itself is built without one.
command -v cc >/dev/null 2>&1 || missing="$missing gcc libc6-dev"

# shellcheck disable=SC2086
./scripts/debian.sh $missing || unavailable "some Debian packages"

# A test tidies a module that imports package client. That needs modules which no build fetches.
go mod tidy -diff >/dev/null || echo "deps: go.mod is not tidy, or some Go modules cannot be fetched"

node=test/clients/node
if [ ! -e $node/node_modules ] || [ $node/package-lock.json -nt $node/node_modules ]; then
	(cd $node && npm ci --silent --no-audit --no-fund --fetch-retries=5) || {
		rm -rf $node/node_modules
		unavailable "the clients for Node"
	}
fi

for language in javascript python java; do
	./scripts/linters.sh $language >/dev/null || unavailable "the linters for $language"
done

./scripts/activemq.sh >/dev/null || unavailable "ActiveMQ's client"
for project in jms examples; do
	./scripts/jms.sh 6.4.1 $project >/dev/null || unavailable "the libraries of test/clients/$project"
done
./scripts/jms.sh 5.19.13 >/dev/null || unavailable "the client of test/combinations"
