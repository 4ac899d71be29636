#!/bin/sh
# After an installation or an upgrade.
set -e
install -d -o quorate -g quorate -m 0750 /var/lib/quorate /var/log/quorate
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
# A node that runs is replaced by the new version. It hands over to another one first.
systemctl try-restart quorate.service 'quorate@*.service'
