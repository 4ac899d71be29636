#!/bin/sh
# Fetches a broker of ActiveMQ with what it needs to read an activemq.xml, compiles the programs of
# test/clients/compare, and prints all of it as a class path. What is there is left alone.
set -eu
cd "$(dirname "$0")/.."
path=$(./scripts/activemq.sh)
dir=$PWD/.cache/compare
mkdir -p "$dir"
if [ ! -d "$dir/jars" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	mvn -q -B -f test/clients/compare/pom.xml "-DoutputDirectory=$new" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
	mv "$new" "$dir/jars"
fi
classes=$dir/classes
if [ ! -d "$classes" ] || [ -n "$(find test/clients/compare -name '*.java' -newer "$classes")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	javac -encoding UTF-8 -cp "$path" -d "$new" test/clients/compare/*.java >&2
	rm -rf "$classes"
	mv "$new" "$classes"
fi
echo "$path:$dir/jars/*:$classes"
