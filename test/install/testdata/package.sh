#!/bin/sh
# Runs as root on a fresh Debian with systemd, beside the packages: installs, uses, upgrades
# and removes Quorate as an administrator would.
set -eux
cd /dist
url='failover:(tcp://127.0.0.1:61616)'

send() { quorate producer --broker-url "$url" --destination /queue/kept --count "$1"; }
# await COMMAND... waits until a query succeeds. The test has the time limit.
await() { until "$@" >/dev/null; do sleep 1; done; }
serves() { systemctl show -p StatusText quorate | grep 'master, serving clients$' && quorate status --ready; }
# fails TEXT COMMAND... requires a command to fail and to print a text.
fails() {
	text=$1
	shift
	if output=$("$@" 2>&1); then return 1; fi
	echo "$output" | grep "$text"
}

dpkg -i quorate_*.deb
fails inactive systemctl is-active quorate # nobody asked for it yet
systemd-analyze verify --man=no /usr/lib/systemd/system/quorate.service
systemctl enable --now quorate
await serves
quorate status --ready
[ -s /usr/share/man/man1/quorate.1.gz ]
[ -s /usr/share/bash-completion/completions/quorate ]
[ "$(stat -c %U /proc/"$(systemctl show -p MainPID --value quorate)")" = quorate ]
send 100

# An upgrade replaces the node that runs, and keeps what the administrator wrote.
echo '# mine' >>/etc/default/quorate
before=$(systemctl show -p MainPID --value quorate)
dpkg -i quorate_*.deb
await serves
[ "$(systemctl show -p MainPID --value quorate)" != "$before" ]
grep -x '# mine' /etc/default/quorate
send 100

# A crash.
kill -9 "$(systemctl show -p MainPID --value quorate)"
await serves
send 100

# The file of an ActiveMQ names a directory for the store.
install -d -o quorate -g quorate /srv/mq
cp -p /etc/quorate/activemq.xml /root/before.xml
sed -i 's|<transportConnectors>|<persistenceAdapter><kahaDB directory="/srv/mq/kahadb"/></persistenceAdapter>&|' /etc/quorate/activemq.xml
systemctl restart quorate
await serves
[ -d /srv/mq/kahadb ]
fails 'use systemctl' quorate start --data /root/data --store /srv/mq/kahadb
cp -p /root/before.xml /etc/quorate/activemq.xml
systemctl restart quorate
await serves

logrotate -f /etc/logrotate.d/quorate
send 1
systemctl restart quorate
await serves
grep -q 'Quorate' /var/log/quorate/quorate.log
[ -s /var/log/quorate/quorate.log.1 ]

# Root's commands find the service, and leave no files that it cannot open.
systemctl reload quorate
quorate status --config /etc/quorate/activemq.xml
fails 'not running' quorate status --data /root/other
fails 'use systemctl' quorate restart
quorate backup /root/backup
systemctl stop quorate
fails 'use systemctl' quorate start --config /etc/quorate/activemq.xml
fails 'use systemctl' quorate console --data /var/lib/quorate/
rm -r /var/lib/quorate/store
echo '<broker/>' >/root/copy.xml
fails 'depends on the working directory' quorate restore /root/backup --config /root/copy.xml
fails 'quorate: ' quorate restore /root/copy.xml
quorate restore /root/backup
quorate restore /root/backup --store /var/lib/quorate/deep/store
quorate store verify /var/lib/quorate/store
quorate backup /root/stopped --store /var/lib/quorate/deep/store
[ -z "$(find /var/lib/quorate ! -user quorate)" ]
systemctl start quorate
await serves

# Three instances of the template unit form a cluster.
for n in 1 2 3; do
	mkdir /etc/quorate/n$n
	cat >/etc/quorate/n$n/activemq.xml <<-END
		<broker>
		<persistenceAdapter><replicatedLevelDB bind="tcp://127.0.0.1:700$n" peers="127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003"/></persistenceAdapter>
		<transportConnectors><transportConnector uri="tcp://127.0.0.1:600$n"/></transportConnectors>
		</broker>
	END
	printf 'QUORATE_%s\n' SELF=127.0.0.1:700$n CONSOLE=off SECURITY_TOKEN=a-long-enough-s3cret >/etc/default/quorate-n$n
	fails 'use systemctl' quorate start --config /etc/quorate/n$n/activemq.xml --data /var/lib/quorate-n$n
done
systemctl enable --now quorate@n1 quorate@n2 quorate@n3
await quorate cluster status --complete --config /etc/quorate/n1/activemq.xml
systemctl reload quorate@n1

# The nodes restart in their own processes, with a replaced program, and systemd keeps them running.
units() { systemctl show -p MainPID -p ActiveState -p SubState -p NRestarts quorate@n1 quorate@n2 quorate@n3; }
term() { quorate cluster status --data /var/lib/quorate-n1 | sed -n '1s/.* term \([0-9]*\) .*/\1/p'; }
cluster='failover:(tcp://127.0.0.1:6001,tcp://127.0.0.1:6002,tcp://127.0.0.1:6003)'
before=$(units)
first=$(term)
cp -p /usr/bin/quorate /usr/bin/quorate.new
mv /usr/bin/quorate.new /usr/bin/quorate
quorate producer --broker-url "$cluster" --destination /queue/restart --count 3000 --sleep 10 --quiet &
quorate cluster restart --data /var/lib/quorate-n1
wait $!
quorate consumer --broker-url "$cluster" --destination /queue/restart --count 3000 --quiet
[ "$(units)" = "$before" ]
[ "$(term)" = $((first + 1)) ]
for n in 1 2 3; do
	[ "$(runuser -u quorate -- stat -L -c %i /proc/"$(systemctl show -p MainPID --value quorate@n$n)"/exe)" = "$(stat -c %i /usr/bin/quorate)" ]
done
quorate config reload --all --data /var/lib/quorate-n1

fails 'use systemctl' quorate restart --data /var/lib/quorate-n1
systemctl stop quorate@n1
fails 'no node was restarted' quorate cluster restart --data /var/lib/quorate-n2
fails 'use systemctl' quorate start --config /etc/quorate/n1/activemq.xml
quorate producer --broker-url 'failover:(tcp://127.0.0.1:6002,tcp://127.0.0.1:6003)' --count 10
quorate store verify "$(dirname /var/lib/quorate-n1/*/IDENTITY)"
quorate cluster recover --yes --data /var/lib/quorate-n1
[ -z "$(find /var/lib/quorate-n1 ! -user quorate)" ]

# A removal keeps the messages; another installation finds them.
dpkg -r quorate
fails inactive systemctl is-active quorate@n2
fails inactive systemctl is-active quorate
dpkg -i quorate_*.deb
systemctl enable --now quorate
await serves
quorate consumer --broker-url "$url" --destination /queue/kept --count 301 --quiet
dpkg -P quorate
[ -d /var/lib/quorate ]

# The files of init replace the package's configuration, and only the service can read them.
dpkg -i quorate_*.deb
quorate init --nodes localhost --dir /root/cluster
fails 'has already run' quorate install /root/cluster/quorate-node
mv /var/lib/quorate/store /var/lib/quorate/store.old
quorate install /root/cluster/quorate-node
await serves
[ -z "$(find /etc/quorate -maxdepth 1 -type f -perm /027)" ]
# shellcheck source=/dev/null
. /root/cluster/admin.env
quorate message send kept text
