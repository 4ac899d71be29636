#!/bin/sh
# Installs what the tests drive, from Debian's packages and npm: a real ZooKeeper
# and clients that this project did not write. What is there is left alone.
# Tests that miss something are skipped, and say what.
set -eu
cd "$(dirname "$0")/.."

missing=
need() { # need FILE PACKAGE
	[ -e "$1" ] || missing="$missing $2"
}
need /usr/share/java/zookeeper.jar zookeeper
need /usr/lib/python3/dist-packages/stomp python3-stomp
need /usr/share/perl5/Net/Stomp.pm libnet-stomp-perl
need /usr/lib/python3/dist-packages/proton python3-qpid-proton
need /usr/sbin/slapd slapd
need /usr/sbin/nft nftables
need /usr/sbin/haproxy haproxy
command -v node >/dev/null 2>&1 || missing="$missing nodejs"
command -v npm >/dev/null 2>&1 || missing="$missing npm"
command -v ip >/dev/null 2>&1 || missing="$missing iproute2"
command -v javac >/dev/null 2>&1 || missing="$missing default-jdk-headless"
command -v mvn >/dev/null 2>&1 || missing="$missing maven"
command -v tshark >/dev/null 2>&1 || missing="$missing tshark"
command -v chromium >/dev/null 2>&1 || missing="$missing chromium"
command -v shellcheck >/dev/null 2>&1 || missing="$missing shellcheck"
python3 -c 'import ensurepip' >/dev/null 2>&1 || missing="$missing python3-venv"
# The race detector needs a C compiler; the binary itself is built without one.
command -v cc >/dev/null 2>&1 || missing="$missing gcc libc6-dev"

if [ -n "$missing" ]; then
	apt="apt-get -qq -o Acquire::Retries=5 -o DPkg::Lock::Timeout=600"
	if [ "$(id -u)" = 0 ]; then
		sudo=
	elif command -v sudo >/dev/null 2>&1 && sudo -v 2>/dev/null; then
		sudo=sudo
	else
		echo "The tests that need these packages are left out. Root can install them:"
		echo "  apt-get install --no-install-recommends$missing"
		missing=
	fi
fi
if [ -n "$missing" ]; then
	echo "installing$missing: some 570 packages on a bare machine, 0.9 GB, which takes minutes"
	install() {
		$sudo env DEBIAN_FRONTEND=noninteractive $apt install -y --no-install-recommends "$@" >/dev/null
	}
	$sudo $apt update || echo "Not all lists of packages are new."
	# shellcheck disable=SC2086
	install $missing || for package in $missing; do # one that cannot be installed keeps no other away
		install "$package" || echo "$package cannot be installed: the tests that need it are left out."
	done
fi

node=test/clients/node
if [ ! -e $node/node_modules ] || [ $node/package-lock.json -nt $node/node_modules ]; then
	if command -v npm >/dev/null 2>&1; then
		(cd $node && npm ci --silent --no-audit --no-fund --fetch-retries=5) || {
			rm -rf $node/node_modules
			echo "The clients for Node are left out: npm cannot fetch them."
		}
	else
		echo "The clients for Node are left out: there is no npm."
	fi
fi

for language in javascript python java; do
	./scripts/linters.sh $language >/dev/null || echo "The linters for $language cannot be installed."
done

./scripts/activemq.sh >/dev/null || echo "ActiveMQ's own client cannot be fetched: the tests that drive it are left out"
for project in jms examples; do
	./scripts/jms.sh 6.4.0 $project >/dev/null || echo "The libraries of test/clients/$project cannot be fetched."
done
