#!/bin/sh
# Fetches ActiveMQ's own client and broker, which the tests of OpenWire drive, from
# Maven's repository into .cache/activemq, compiles the programs of test/clients/java,
# and prints all of it as a class path. What is there is left alone.
set -eu
cd "$(dirname "$0")/.."
version=${ACTIVEMQ:-5.15.3}
dir=$PWD/.cache/activemq
. ./scripts/lock.sh
lock "$dir"
path=
for name in activemq-all activemq-openwire-legacy; do
	jar=$dir/$name-$version.jar
	[ -e "$jar" ] || mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
		-Dartifact="org.apache.activemq:$name:$version" -DoutputDirectory="$dir" >&2
	path=$path${path:+:}$jar
done
classes=$dir/classes
if [ ! -d "$classes" ] || [ -n "$(find test/clients/java -name '*.java' -newer "$classes")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	javac -cp "$path" -d "$new" test/clients/java/*.java >&2
	rm -rf "$classes"
	mv "$new" "$classes"
fi
echo "$path:$classes"
