#!/bin/sh
# Fetches a real ActiveMQ with what reads its configuration files from Maven's repository, compiles the
# programs that run it, and prints all of it as a class path. What is there is left alone.
set -eu
cd "$(dirname "$0")/.."
version=${ACTIVEMQ:-5.15.3}
dir=$PWD/.cache/beside/$version
. ./scripts/lock.sh
lock "$dir"
if [ ! -d "$dir/jars" ] || [ test/beside/pom.xml -nt "$dir/jars" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	mvn -q -B -f test/beside/pom.xml "-Dactivemq=$version" "-DoutputDirectory=$new" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
	rm -rf "$dir/jars"
	mv "$new" "$dir/jars"
fi
if [ ! -d "$dir/classes" ] || [ -n "$(find test/beside -name '*.java' -newer "$dir/classes")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	javac -cp "$dir/jars/*" -d "$new" test/beside/*.java >&2
	rm -rf "$dir/classes"
	mv "$new" "$dir/classes"
fi
echo "$dir/jars/*:$dir/classes"
