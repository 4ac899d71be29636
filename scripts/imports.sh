#!/bin/sh
# Installs a version of ActiveMQ below .cache/imports, compiles the program that writes stores with it, and
# prints the class path. Version 5.15.3 is the binary archive, which has LevelDB; the native index engine is added.
set -eu
cd "$(dirname "$0")/.."
version=$1
dir=$PWD/.cache/imports/$version
plugin=org.apache.maven.plugins:maven-dependency-plugin:3.11.0
if [ ! -d "$dir" ]; then
	mkdir -p .cache/imports
	new=$(mktemp -d "$PWD/.cache/imports/new.XXXXXX")
	case $version in
	5.15.*)
		mvn -q -B "$plugin:copy" "-Dartifact=org.apache.activemq:apache-activemq:$version:tar.gz:bin" "-DoutputDirectory=$new" >&2
		mvn -q -B "$plugin:copy" -Dartifact=org.fusesource.leveldbjni:leveldbjni-all:1.8 "-DoutputDirectory=$new/native" >&2
		tar -xzf "$new/apache-activemq-$version-bin.tar.gz" -C "$new" --strip-components=1
		;;
	*) mvn -q -B -f test/imports/pom.xml "-Dactivemq=$version" "-DoutputDirectory=$new/lib" "$plugin:copy-dependencies" >&2 ;;
	esac
	mv "$new" "$dir"
fi
path="$dir/lib/*:$dir/lib/optional/*:$dir/native/*"
if [ -z "$(find "$dir" -maxdepth 2 -name OldStore.class -newer test/imports/OldStore.java)" ]; then
	javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$path" -d "$dir/classes" test/imports/OldStore.java >&2
fi
echo "$path:$dir/classes"
