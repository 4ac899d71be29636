#!/bin/bash
# Runs a command with podman in private namespaces. The command has no outside network, and its
# containers and images disappear when it ends. The script first installs podman and the TOOLS into
# .cache/sandbox. The tests of a tool that cannot be installed are skipped, unless CI is set.
#
#   scripts/sandbox.sh 'TOOL...' COMMAND...
set -euo pipefail
cd "$(dirname "$0")/.."
cache=$PWD/.cache/sandbox
namespaces=(unshare --net --mount --pid --mount-proc --fork --kill-child)

warn() {
	echo "deps: $1" >&2
	[ -z "${CI:-}" ] || exit 1
}

skip() {
	warn "this suite cannot run here: $1"
	echo "--- SKIP: all"
	exit 0
}

# fetch TOOL DIRECTORY
fetch() {
	case $1 in
	debian) mmdebstrap --quiet --variant=minbase --include=make,ca-certificates,systemd,systemd-sysv,dbus,logrotate,procps bookworm "$2" ;;
	wine) mmdebstrap --quiet --variant=apt --include=wine,wine64 trixie "$2" ;; # Go needs a later Wine than Debian 12 has
	compose) micromamba create -y -q -p "$2" -c conda-forge docker-compose ;;
	kubernetes) micromamba create -y -q -p "$2" -c conda-forge kubernetes-helm kubernetes-client kubernetes-server etcd ;;
	testcontainers) mvn -q -B -f test/install/testdata/pom.xml "-DoutputDirectory=$2" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies ;;
	*) return 1 ;;
	esac
}

if [ -z "${QUORATE_SANDBOX:-}" ]; then
	"${namespaces[@]}" true || skip "it needs root and Linux namespaces"
	./scripts/debian.sh podman runc catatonit mmdebstrap iproute2 iptables nftables dnsmasq-base containernetworking-plugins \
		golang-github-containernetworking-plugin-dnsname || skip "it needs podman with CNI networks, as in Debian 12"
	. ./scripts/lock.sh
	lock "$cache"
	for tool in debian $1; do
		[ ! -e "$cache/$tool.installed" ] || continue
		echo "deps: installing $tool"
		rm -rf --one-file-system "${cache:?}/$tool"
		if fetch "$tool" "$cache/$tool" >&2; then touch "$cache/$tool.installed"; else warn "$tool cannot be installed"; fi
	done
	go mod download
	QUORATE_SANDBOX=$cache exec "${namespaces[@]}" ./scripts/sandbox.sh "$@"
fi

# Hide the machine's own containers and engines.
for dir in /run /var/lib/cni /var/lib/containers; do
	mkdir -p $dir
	mount -t tmpfs sandbox $dir
done
mkdir /run/netns /run/lock /run/networks
mount --make-rshared /run
ip link set lo up
rm -rf --one-file-system "$cache/storage"
cat >/run/containers.conf <<END
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
http_proxy = false
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
pull_policy = "never"
[network]
network_backend = "cni"
network_config_dir = "/run/networks"
END
cat >/run/storage.conf <<END
[storage]
driver = "overlay"
graphroot = "$cache/storage"
runroot = "/run/containers/storage"
END
# Without systemd, podman has no timers. The tests run the health checks with "podman healthcheck run".
export CONTAINERS_CONF=/run/containers.conf CONTAINERS_STORAGE_CONF=/run/storage.conf DISABLE_HC_SYSTEMD=true
podman run --rm --rootfs "$cache/debian:O" /bin/true || skip "podman cannot start a container"
exec catatonit -- "${@:2}"
