#!/bin/sh
# inplace.sh DIR QUORATE THERE BACK: installs an ActiveMQ in DIR, gives it messages, has the commands THERE replace it by
# Quorate and the commands BACK undo that, and looks for the messages each time.
# It has a network of its own, since both use the ports that they come with.
set -eu
dir=$1 quorate=$2 there=$3 back=$4 mq=$1/activemq
archive=../.cache/activemq/apache-activemq-5.15.3-bin.tar.gz
[ -e "$archive" ] || mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
	-Dartifact=org.apache.activemq:apache-activemq:5.15.3:tar.gz:bin -DoutputDirectory="$PWD/../.cache/activemq" >&2
[ -n "${INSIDE:-}" ] || INSIDE=1 exec unshare --net sh "$0" "$@"
ip link set lo up
unset ACTIVEMQ_HOME ACTIVEMQ_BASE ACTIVEMQ_CONF ACTIVEMQ_DATA ACTIVEMQ_OPTS ACTIVEMQ_USER
export HOME="$dir"
trap '"$mq/bin/activemq" stop >/dev/null 2>&1 || true' EXIT

tar -xzf "$archive" -C "$dir"
mv "$dir/apache-activemq-5.15.3" "$mq"
mkdir -p "$dir/new/bin" "$dir/new/conf/samples"
cp "$quorate" "$dir/new/bin/quorate"
ln -s quorate "$dir/new/bin/activemq"
cp ../conf/*.xml "$dir/new/conf/samples/"
../scripts/archive.sh "$dir" new "$dir/quorate.tar.gz"

url='failover:(tcp://localhost:61616)'
# count says how many messages wait in the queue "orders".
count() { "$quorate" migrate "$url" --dry-run --json | tr -d ' \n' | sed 's/.*"name":"orders","messages":\([0-9]*\).*/\1/'; }
check() {
	[ "$(count)" = 100 ] || { echo "$1: $(count) of 100 messages are there"; exit 1; }
}

"$mq/bin/activemq" start
"$quorate" producer --broker-url "$url" --destination /queue/orders --count 100
check "at ActiveMQ"
eval "$there"
check "at Quorate"
"$mq/bin/activemq" status | grep -q 'master, serving clients' || { echo "Quorate does not run"; exit 1; }
eval "$back"
check "at ActiveMQ again"
"$mq/bin/activemq" stop
echo "all well"
