#!/bin/sh
# Unpacks Debian 12's Zabbix server, its frontend and PHP into a cache directory, and prints that directory.
# Nothing is installed, so no service starts. PostgreSQL's server programs must be installed.
set -eu
cd "$(dirname "$0")/.."

root=$PWD/.cache/zabbix
if [ ! -d "$root" ]; then
	new=$root.new
	rm -rf "$new"
	mkdir -p "$new/debs"
	(cd "$new/debs" && apt-get download -q zabbix-server-pgsql zabbix-frontend-php libopenipmi0 libpci3 libsnmp40 \
		php8.2-cli php8.2-common php8.2-bcmath php8.2-mbstring php8.2-pgsql php8.2-xml) >&2
	for deb in "$new"/debs/*.deb; do
		dpkg -x "$deb" "$new"
	done
	rm -r "$new/debs"
	# Debian's frontend reads its configuration from /etc. This copy reads the file that the test names.
	sed -i "s|= CConfigFile::CONFIG_FILE_PATH;|= getenv('ZABBIX_CONF');|" "$new/usr/share/zabbix/include/classes/core/ZBase.php"
	mv "$new" "$root"
fi
echo "$root"
