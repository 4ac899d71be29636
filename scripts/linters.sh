#!/bin/sh
# Installs the linters of one language in the versions that tools/lint pins, and prints their
# directory. An existing installation is reused. LINTERS overrides the directory .cache/lint.
#
#   scripts/linters.sh javascript|python|java
set -eu
cd "$(dirname "$0")/.."
language=${1:-}
case $language in
javascript) pins=tools/lint/package-lock.json ;;
python) pins=tools/lint/requirements.txt ;;
java) pins=tools/lint/pom.xml ;;
*)
	echo "usage: scripts/linters.sh javascript|python|java" >&2
	exit 2
	;;
esac
dir=${LINTERS:-$PWD/.cache/lint}/$language-$(cksum <$pins | cut -d' ' -f1)

if [ ! -e "$dir/installed" ]; then
	rm -rf "$dir"
	mkdir -p "$dir"
	case $language in
	javascript)
		cp tools/lint/package.json $pins "$dir"
		(cd "$dir" && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --fetch-retries=5)
		;;
	python)
		python3 -m venv "$dir"
		"$dir/bin/python" -m pip install --quiet --disable-pip-version-check -r $pins
		;;
	java)
		mvn -q -B -f $pins "-DoutputDirectory=$dir" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
		;;
	esac >&2
	touch "$dir/installed"
fi
echo "$dir"
