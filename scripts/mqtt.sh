#!/bin/sh
# Fetches clients of MQTT that others wrote, from npm, Maven's repository and Debian, and prints the directory with those of npm
# and Maven. What is there is left alone. One that cannot be fetched is left out, as it says.
set -eu
cd "$(dirname "$0")/.."
dir=$PWD/.cache/mqtt
. ./scripts/lock.sh
lock "$dir"

./scripts/debian.sh python3-paho-mqtt mosquitto-clients || echo "Left out: Paho and Mosquitto" >&2

[ -d "$dir/node_modules/mqtt" ] || npm install --silent --no-audit --no-fund --prefix "$dir" mqtt@5.18.1 >&2 || echo "Left out: MQTT.js" >&2

if [ ! -d "$dir/hivemq" ] || [ -n "$(find test/clients/hivemq -newer "$dir/hivemq")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	if mvn -q -B -f test/clients/hivemq/pom.xml "-DoutputDirectory=$new" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2 &&
		javac -cp "$new/*" -d "$new" test/clients/hivemq/HiveMQ.java >&2; then
		rm -rf "$dir/hivemq"
		mv "$new" "$dir/hivemq"
	else
		rm -rf "$new"
		echo "Left out: HiveMQ's client" >&2
	fi
fi
echo "$dir"
