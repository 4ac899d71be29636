#!/bin/sh
# Fetches a version of the JMS client of Apache Qpid, which speaks AMQP, from Maven's repository, compiles the
# programs that drive it, and prints all of it as a class path. What is there is left alone.
#
#   scripts/qpid.sh 1.17.0     javax.jms
#   scripts/qpid.sh 2.11.0     jakarta.jms
set -eu
cd "$(dirname "$0")/.."
version=$1
dir=$PWD/.cache/qpid/$version
. ./scripts/lock.sh
lock "$dir"
api=javax slf4j=1.7.36 suite=
case $version in
[2-9].*)
	api=jakarta slf4j=2.0.20
	suite="-Dsuite.group=org.apache.activemq.tooling -Dsuite=activemq-joram-jms-tests -Dsuite.version=6.2.8"
	;;
esac
if [ ! -d "$dir/jars" ] || [ test/clients/qpid/pom.xml -nt "$dir/jars" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	# shellcheck disable=SC2086
	mvn -q -B -f test/clients/qpid/pom.xml "-Dqpid=$version" "-Dslf4j=$slf4j" $suite "-DoutputDirectory=$new" \
		org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
	rm -rf "$dir/jars"
	mv "$new" "$dir/jars"
fi
sources="test/clients/java/Failover.java test/clients/jms/Conformance.java $(ls test/clients/qpid/*.java)"
classes=$dir/classes
# shellcheck disable=SC2086
if [ ! -d "$classes" ] || [ -n "$(find $sources -newer "$classes")" ]; then
	new=$(mktemp -d "$dir/new.XXXXXX")
	mkdir "$new/sources"
	for source in $sources; do # Failover.java is written for ActiveMQ's client
		sed "s/javax\.jms/$api.jms/g; s/org\.apache\.activemq\.ActiveMQConnectionFactory/org.apache.qpid.jms.JmsConnectionFactory/g
			s/ActiveMQConnectionFactory/JmsConnectionFactory/g" "$source" >"$new/sources/$(basename "$source")"
	done
	javac -cp "$dir/jars/*" -d "$new" "$new"/sources/*.java >&2
	rm -rf "$classes"
	mv "$new" "$classes"
fi
echo "$dir/jars/*:$classes:$PWD/test/clients/jms"
