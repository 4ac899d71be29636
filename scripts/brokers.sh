#!/bin/sh
# Installs the brokers that the bench measures beside Quorate over MQTT and AMQP: Mosquitto from Debian, RabbitMQ from
# conda-forge, else Debian's, which is older, and Artemis from Maven's repository. What is there is left alone, and what
# cannot be had is left out of the figures.
set -eu
cd "$(dirname "$0")/.."
cache=$PWD/.cache
artemis=${ARTEMIS:-2.40.0}

debian() {
	./scripts/debian.sh "$@" || echo "$1 is left out."
}

[ -x /usr/sbin/mosquitto ] || debian mosquitto

if [ ! -x "$cache/rabbitmq/bin/erl" ] && [ ! -d /usr/lib/rabbitmq ]; then
	rm -rf "$cache/rabbitmq"
	if ! command -v micromamba >/dev/null 2>&1 || ! micromamba create -y -q -p "$cache/rabbitmq" -c conda-forge rabbitmq-server; then
		rm -rf "$cache/rabbitmq"
		debian rabbitmq-server
	fi
fi

if [ ! -d "$cache/artemis/apache-artemis-$artemis" ]; then
	mkdir -p "$cache"
	cd "$cache" # where Maven may leave an empty directory
	mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:unpack \
		-Dartifact="org.apache.activemq:apache-artemis:$artemis:tar.gz:bin" -DoutputDirectory="$cache/artemis" -DmarkersDirectory="$cache/artemis" ||
		echo "Artemis is left out: Maven cannot fetch it"
fi
