#!/bin/sh
# Before a removal, not before an upgrade. dpkg says "remove", rpm how many versions will be left.
set -e
case "${1:-}" in
remove | 0)
	[ ! -d /run/systemd/system ] || systemctl disable --now quorate.service
	[ ! -d /run/systemd/system ] || systemctl stop 'quorate@*.service'
	rm -f /etc/systemd/system/multi-user.target.wants/quorate@*.service
	;;
esac
