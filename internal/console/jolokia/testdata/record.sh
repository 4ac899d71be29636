#!/bin/sh
# Sends the requests of requests.txt to a real ActiveMQ with an agent of Jolokia, and writes its answers to answers.txt.
set -eu
cd "$(dirname "$0")"
root=$(git rev-parse --show-toplevel)
path=$("$root/scripts/activemq.sh")
work=$(mktemp -d)
agent=$work/jolokia.jar
mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy -Dartifact="org.jolokia:jolokia-jvm:${JOLOKIA:-1.6.2}:jar:agent" -DoutputDirectory="$work" >&2
mv "$work"/jolokia-jvm-*.jar "$agent"
free() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
port=$(free)
java -Xmx512m -javaagent:"$agent"=host=127.0.0.1,port="$port",discoveryEnabled=false -cp "$path" record/Broker.java "$work/data" "$(free)" >"$work/log" 2>&1 &
broker=$!
trap 'kill $broker; wait $broker || true; rm -rf "$work"' EXIT
touch "$work/log"
until grep -q '^started' "$work/log"; do kill -0 $broker || { cat "$work/log" >&2; exit 1; }; sleep 0.2; done
(cd "$root" && QUORATE_JOLOKIA="http://127.0.0.1:$port/jolokia" go test -count=1 -run TestRecord ./internal/console/jolokia)
