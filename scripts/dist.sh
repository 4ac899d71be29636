#!/bin/sh
# Builds the release files into dist/: an archive, a .deb and an .rpm for each Linux architecture
# in ARCHS, and an archive for each GOOS/GOARCH in OTHERS. The same commit gives the same bytes.
set -eu
cd "$(dirname "$0")/.."
: "${VERSION:?make dist sets it}" "${ARCHS=amd64 arm64}" "${OTHERS=darwin/amd64 darwin/arm64 windows/amd64}"
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
epoch=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH="$epoch"

# licenses copies the terms of every module that is in the binary.
licenses() {
	CGO_ENABLED=0 GOOS=$system GOARCH=$ARCH go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/quorate | sort -u |
		while read -r module dir; do
			mkdir -p "$1/$module"
			find "$dir" -maxdepth 1 -type f \( -iname 'licen[sc]e*' -o -iname 'notice*' -o -iname 'copying*' \) -exec cp {} "$1/$module/" \;
			[ -n "$(ls "$1/$module")" ] || { echo "no licence in $module" >&2; exit 1; }
		done
	mkdir -p "$1/uplot"
	cp internal/console/web/files/lib/uplot/LICENSE "$1/uplot/"
	chmod -R u+w "$1"
}

# The label names the archives and the chart's image, whose tag cannot contain "+". The label of a
# release has no commit. A package's version begins with a digit. Development packages are ordered
# by the time of their commits, and "~" makes them older than the release.
label=${VERSION%%+*}
committed=$(date -u -d "@$epoch" +%Y%m%d%H%M%S)
case $VERSION in
[0-9]*-dev+* | [0-9]*+*.dirty) packaged=${label%-dev}~dev.$committed+${VERSION#*+} label=$label-${VERSION#*+} ;;
v[0-9]* | [0-9]*.*) packaged=${label#v} ;;
*) packaged=0.0.0~$committed+$VERSION ;;
esac

name=quorate-$label
STAGE=dist/stage/$name

# archive fills STAGE for one system and architecture, and packs it.
archive() {
	system=$1 ARCH=$2
	rm -rf "$STAGE"
	mkdir -p "$STAGE/bin" "$STAGE/conf/samples" "$STAGE/deploy"
	CGO_ENABLED=0 GOOS=$system GOARCH=$ARCH go build -trimpath -ldflags "-s -w -X github.com/quorate/quorate/internal/cli.Version=$VERSION" -o "$STAGE/bin/" ./cmd/quorate
	if [ "$system" != windows ]; then
		ln -s quorate "$STAGE/bin/activemq"
		cp -R dist/stage/share "$STAGE/"
	fi
	cp -R deploy/archive/README.md CHANGELOG.md LICENSE docs "$STAGE/"
	# Unpacked over an ActiveMQ, the archive leaves its conf/activemq.xml alone.
	cp conf/*.xml "$STAGE/conf/samples/"
	sed -i 's|](\.\./conf/|](../conf/samples/|g' "$STAGE"/docs/*.md
	cp -R deploy/helm deploy/monitoring "$STAGE/deploy/"
	sed -i "s/^appVersion:.*/appVersion: \"$label\"/" "$STAGE/deploy/helm/quorate/Chart.yaml"
	licenses "$STAGE/licenses"
	find "$STAGE" -exec touch -h -d "@$epoch" {} +
	scripts/archive.sh dist/stage "$name" "dist/$name-$system-$ARCH.tar.gz"
}

rm -rf dist
CGO_ENABLED=0 go run -trimpath ./cmd/internal/manpages "$VERSION" dist/stage/share
gzip -n9 dist/stage/share/man/man1/*.1
for arch in $ARCHS; do
	archive linux "$arch"
	for kind in deb rpm; do
		ARCH=$arch STAGE=$STAGE VERSION=$packaged GOARCH='' go run "$nfpm" package --config deploy/package/nfpm.yaml --packager "$kind" --target dist/
	done
done
for target in $OTHERS; do
	archive "${target%/*}" "${target#*/}"
done
rm -rf dist/stage
(cd dist && sha256sum -- * >SHA256SUMS)
ls -l dist
