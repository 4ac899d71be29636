# shellcheck shell=sh
# A script that fills a directory below .cache sources this file, because parallel tests may run the
# script at the same time.

# lock DIR creates a directory and locks it until the script exits. macOS has no flock, and takes no lock.
lock() {
	mkdir -p "$1"
	exec 9>"$1/lock"
	if command -v flock >/dev/null 2>&1; then
		flock 9
	fi
}
