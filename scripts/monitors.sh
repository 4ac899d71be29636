#!/bin/sh
# Installs the programs of make suite NAME=monitoring, and prints their directory: Prometheus from conda-forge,
# promtool as a Go module, Jolokia's client for Java and Hawtio from Maven, Datadog's check library from PyPI.
set -eu
cd "$(dirname "$0")/.."
promtool=v0.317.0 jolokia=2.6.5 hawtio=4.2.0 tomcat=11.0.30

bin=$PWD/.cache/monitors/bin
if [ ! -x "$bin/prometheus" ]; then
	command -v micromamba >/dev/null || { echo "make suite NAME=monitoring installs Prometheus with micromamba, which is not there" >&2; exit 1; }
	micromamba create -y -q -p "$PWD/.cache/monitors" -c conda-forge prometheus >&2
fi
for jar in client-jmx-adapter client-java core json; do # with which Java asks Jolokia
	[ -e "$PWD/.cache/monitors/jmx/jolokia-$jar-$jolokia.jar" ] || mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
		-Dartifact="org.jolokia:jolokia-$jar:$jolokia" -DoutputDirectory="$PWD/.cache/monitors/jmx" >&2
done
for artifact in "org.apache.tomcat.embed:tomcat-embed-core:$tomcat" "org.apache.tomcat:tomcat-annotations-api:$tomcat" "io.hawt:hawtio-war:$hawtio:war"; do
	mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy -Dartifact="$artifact" -Dmdep.stripVersion -Dmdep.overWriteReleases \
		-DoutputDirectory="$PWD/.cache/monitors/hawtio" >&2
done
venv=$PWD/.cache/monitors/datadog
if ! "$venv/bin/python" -c 'import datadog_checks.base' 2>/dev/null; then
	python3 -m venv "$venv"
	"$venv/bin/pip" install -q -r test/clients/datadog/requirements.txt >&2
fi
[ -x "$bin/promtool" ] || GOBIN=$bin go install -tags remove_all_sd "github.com/prometheus/prometheus/cmd/promtool@$promtool" >&2
echo "$bin"
