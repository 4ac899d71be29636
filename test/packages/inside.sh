#!/bin/sh
# Runs as root on a fresh Debian with systemd, beside the packages: installs, uses, upgrades
# and removes Quorate as an administrator would. The last line is "all well", or nothing.
set -eux
cd "$(dirname "$0")"
url='failover:(tcp://127.0.0.1:61616)'

send() { quorate producer --broker-url "$url" --destination /queue/kept --count "$1"; }
waits() { # until systemd knows that the node serves
	set +x
	for _ in $(seq 300); do
		case $(systemctl show -p StatusText quorate) in
		*'master, serving clients') set -x; return 0 ;;
		esac
		sleep 0.1
	done
	systemctl status quorate || true
	tail -n 30 /var/log/quorate/quorate.log
	return 1
}

dpkg -i quorate_*.deb
! systemctl is-active quorate # nobody asked for it yet
systemd-analyze verify --man=no /usr/lib/systemd/system/quorate.service
systemctl enable --now quorate
waits
quorate status --ready
[ -s /usr/share/man/man1/quorate.1.gz ]
[ -s /usr/share/bash-completion/completions/quorate ]
[ "$(stat -c %U /proc/"$(systemctl show -p MainPID --value quorate)")" = quorate ]
send 100

# An upgrade replaces the node that runs, and keeps what the administrator wrote.
echo '# mine' >>/etc/default/quorate
before=$(systemctl show -p MainPID --value quorate)
dpkg -i quorate_*.deb
waits
[ "$(systemctl show -p MainPID --value quorate)" != "$before" ]
grep -x '# mine' /etc/default/quorate
send 100

# A crash.
kill -9 "$(systemctl show -p MainPID --value quorate)"
waits
send 100

# The file of an ActiveMQ names a directory for the store.
install -d -o quorate -g quorate /srv/mq
cp -p /etc/quorate/activemq.xml /root/before.xml
sed -i 's|<transportConnectors>|<persistenceAdapter><kahaDB directory="/srv/mq/kahadb"/></persistenceAdapter>&|' /etc/quorate/activemq.xml
systemctl restart quorate
waits
[ -d /srv/mq/kahadb ]
cp -p /root/before.xml /etc/quorate/activemq.xml
systemctl restart quorate
waits

logrotate -f /etc/logrotate.d/quorate
send 1
systemctl restart quorate
waits
grep -q 'Quorate' /var/log/quorate/quorate.log
[ -s /var/log/quorate/quorate.log.1 ]

# A removal keeps the messages; another installation finds them.
dpkg -r quorate
! systemctl is-active quorate
dpkg -i quorate_*.deb
systemctl enable --now quorate
waits
quorate consumer --broker-url "$url" --destination /queue/kept --count 301 --quiet
dpkg -P quorate
[ -d /var/lib/quorate ]
echo all well
