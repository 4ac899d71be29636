#!/bin/sh
# Installs those of the given Debian packages that are missing. It fails if a package remains missing.
#
#   scripts/debian.sh PACKAGE...
set -eu
exec >&2

for package; do
	shift
	[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || set -- "$@" "$package"
done
[ $# -gt 0 ] || exit 0

sudo=
if [ "$(id -u)" != 0 ]; then
	sudo=sudo
	if ! sudo -v 2>/dev/null; then
		echo "deps: packages are missing. Run as root: apt-get install --no-install-recommends $*"
		exit 1
	fi
fi
apt() {
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends -o Acquire::Retries=5 -o DPkg::Lock::Timeout=600 "$@" >/dev/null
}

echo "deps: installing $*"
apt update || echo "deps: some package lists could not be updated"
apt install "$@" && exit 0
# One unavailable package must not prevent the installation of the others.
status=0
for package; do
	apt install "$package" || {
		echo "deps: $package cannot be installed"
		status=1
	}
done
exit $status
