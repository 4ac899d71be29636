#!/bin/sh
# Installs each given version of ActiveMQ below .cache/consoles, and prints that directory.
# An installation has the stock conf and webapps/api directories, and its jars in lib.
# Maven's repository has the binary archive of 5.15 only. Later versions are assembled from their
# jars and from the release files in ActiveMQ's Git repository, without the pages below /admin.
# "5.19.10+5.18.3" has the files, Jetty and Jolokia of the first version, and the broker of the second.
set -eu
cd "$(dirname "$0")/.."
root=$PWD/.cache/consoles
repository=${ACTIVEMQ_GIT:-https://github.com/apache/activemq.git}
plugin=org.apache.maven.plugins:maven-dependency-plugin:3.11.0
mkdir -p "$root"

unpack() {
	mvn -q -B "$plugin:copy" "-Dartifact=org.apache.activemq:apache-activemq:$1:tar.gz:bin" "-DoutputDirectory=$2"
	tar -xzf "$2/apache-activemq-$1-bin.tar.gz" -C "$2" --strip-components=1
	rm "$2/apache-activemq-$1-bin.tar.gz"
	find "$2/lib" -mindepth 2 -name '*.jar' -exec mv {} "$2/lib" \;
}

assemble() {
	git=$repository
	if [ ! -d "$git" ]; then
		git=$root/git
		git init -q --bare "$git"
		git --git-dir "$git" fetch -q --depth 1 "$repository" "refs/tags/activemq-$1:refs/tags/activemq-$1"
	fi
	git --git-dir "$git" archive "activemq-$1:assembly/src/release" conf webapps/api webapps/index.html | tar -x -C "$2"
	mkdir "$2/webapps/admin"
	git --git-dir "$git" show "activemq-$1:pom.xml" >"$2/parent.xml"
	jetty=$(sed -n 's/.*<jetty9*-version>\([0-9][^<]*\)<.*/\1/p' "$2/parent.xml" | head -n 1)
	jolokia=$(sed -n 's/.*<jolokia-version>\([^<]*\)<.*/\1/p' "$2/parent.xml")
	mvn -q -B -f test/consoles/pom.xml "-Pjetty${jetty%%.*}" "-Dactivemq=$3" "-Djetty=$jetty" "-Djolokia=$jolokia" \
		"-DoutputDirectory=$2/lib" "$plugin:copy-dependencies"
}

for version in "$@"; do
	[ -d "$root/$version" ] && continue
	new=$(mktemp -d "$root/new.XXXXXX")
	case $version in
	5.15.*) unpack "$version" "$new" >&2 ;;
	*) assemble "${version%+*}" "$new" "${version#*+}" >&2 ;;
	esac
	mv "$new" "$root/$version"
done
echo "$root"
