#!/bin/sh
# Fetches a version of ActiveMQ's Java client from Maven's repository, with what the programs of a project
# below test/clients need besides, compiles these, and prints all of it as a class path. What is there is left
# alone.
#
#   scripts/jms.sh 5.19.13          the project jms: the conformance suite of JMS
#   scripts/jms.sh 5.19.13 apps     Spring, pools of connections, a transaction manager
#   scripts/jms.sh 5.18.3 adapter   ActiveMQ's resource adapter
set -eu
cd "$(dirname "$0")/.."
version=$1 project=${2:-jms}
dir=$PWD/.cache/$project/$version
. ./scripts/lock.sh
lock "$dir"
api=javax legacy=5.15.3 suite=
case $version in
[6-9].*)
	api=jakarta legacy=6.3.1
	suite="-Dsuite.group=org.apache.activemq.tooling -Dsuite=activemq-joram-jms-tests -Dsuite.version=6.2.8"
	;;
esac
case $project in
jms)
	sources="test/clients/java/Features.java test/clients/java/Failover.java test/clients/jms/Conformance.java test/clients/jms/Provider.java"
	[ $api = javax ] || sources="$sources test/clients/jms/Contexts.java"
	;;
*) sources=$(ls "test/clients/$project"/*.java) ;;
esac
if [ ! -d "$dir/jars" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	# shellcheck disable=SC2086
	mvn -q -B -f "test/clients/$project/pom.xml" "-Dactivemq=$version" "-Dlegacy=$legacy" "-Dapi=$api" $suite "-DoutputDirectory=$new" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
	mv "$new" "$dir/jars"
fi
classes=$dir/classes
# shellcheck disable=SC2086
if [ ! -d "$classes" ] || [ -n "$(find $sources -newer "$classes")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	mkdir "$new/sources"
	for source in $sources; do
		sed -E "s/javax\.(jms|resource)/$api.\1/g" "$source" >"$new/sources/$(basename "$source")"
	done
	javac -cp "$dir/jars/*" -d "$new" "$new"/sources/*.java >&2
	rm -rf "$classes"
	mv "$new" "$classes"
fi
echo "$dir/jars/*:$classes:$PWD/test/clients/$project"
