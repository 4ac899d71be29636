#!/bin/sh
# Lints JavaScript, shell, Python and Java files, and type-checks JavaScript and Python outside tests.
# Without arguments it checks each file that was added after the commit named below.
#
#   scripts/lint.sh [FILE...]       paths are relative to the top of the repository
set -eu
cd "$(dirname "$0")/.."

# The files of this commit predate the linters and are exempt, also after a rename.
exempt=5d22405
# Git cannot follow a file that has both moved and changed much, so renames are also looked up at this commit.
waypoint=de15b04e

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

new_files() {
	first=$(./scripts/commit.sh $exempt)
	second=$(./scripts/commit.sh $waypoint)
	git -c core.quotePath=false diff --name-only --find-renames -l0 --diff-filter=A "$first" "$second" | tee "$tmp/added"
	git -c core.quotePath=false diff --name-status --find-renames -l0 --diff-filter=AR "$second" |
		awk -F '\t' 'NR == FNR { added[$0]; next } $1 == "A" || $2 in added { print $NF }' "$tmp/added" -
	git -c core.quotePath=false ls-files --others --exclude-standard
}

# language FILE prints the language of a file, by its extension or its first line.
language() {
	case ${1##*/} in
	*.js | *.mjs | *.cjs) echo javascript ;;
	*.sh | *.bash) echo shell ;;
	*.py) echo python ;;
	*.java) echo java ;;
	*.*) ;;
	*) sed -nE -e '1s,^#!.*[/ ](ba|da)?sh( .*)?$,shell,p' -e '1s,^#!.*[/ ]python[0-9.]*( .*)?$,python,p' -e 1q "$1" ;;
	esac
}

is_test() {
	case /$1 in
	/test/* | /internal/testkit/* | */testdata/* | *_test.* | *.test.* | */test_*.py) return 0 ;;
	*) return 1 ;;
	esac
}

# each LIST COMMAND... runs a command with the files of a list as its last arguments.
each() {
	list=$tmp/$1
	shift
	[ ! -s "$list" ] || tr '\n' '\0' <"$list" | xargs -0 "$@"
}

# installed PROGRAM COMMAND... reports whether a command works. Not every user can install programs,
# so a missing one fails the check only in continuous integration.
installed() {
	program=$1
	shift
	"$@" >/dev/null 2>&1 && return
	echo "$program is not installed, so some files were not checked. Run make deps, and see CONTRIBUTING.md for the versions." >&2
	[ -z "${CI:-}" ] || failed=1
	return 1
}

check_shell() {
	installed shellcheck command -v shellcheck || return 0
	each shell shellcheck --external-sources --format=gcc || failed=1
}

check_javascript() {
	installed "Node.js 26" node -e 'process.exit(Number(parseInt(process.versions.node) < 26))' && installed npm command -v npm || return 0
	modules=$(./scripts/linters.sh javascript)/node_modules
	each javascript env "NODE_PATH=$modules" "$modules/.bin/eslint" --config tools/lint/eslint.config.cjs --max-warnings 0 || failed=1

	[ -s "$tmp/javascript-source" ] || return 0
	# Only a configuration file can say where the modules are.
	each javascript-source node -p 'const [modules, ...files] = process.argv.slice(1);
		JSON.stringify({files: files.map((f) => path.resolve(f)), compilerOptions: {paths: {"*": [modules + "/*"]}}})' "$modules" >"$tmp/tsconfig.json"
	"$modules/.bin/tsc" --project "$tmp" --noEmit --pretty false --allowJs --checkJs --strict --skipLibCheck \
		--target es2025 --module preserve --moduleDetection force --lib es2025,dom,dom.iterable \
		--typeRoots "$modules/@types" --types node >"$tmp/tsc" && return
	[ -s "$tmp/tsc" ] || failed=1
	# tsc also reports the errors of imported files, which may be exempt. An indented line continues an error.
	awk 'NR == FNR { checked[$0] = 1; next }
		/^[^ ]/ { show = !match($0, /\([0-9]+,[0-9]+\): /) || (substr($0, 1, RSTART - 1) in checked) }
		show { print; found = 1 }
		END { exit found }' "$tmp/javascript-source" "$tmp/tsc" || failed=1
}

check_python() {
	installed "Python 3.15" python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' || return 0
	bin=$(./scripts/linters.sh python)/bin
	each python "$bin/ruff" check --quiet --no-cache --output-format concise --config tools/lint/ruff.toml || failed=1
	# One run per file, because scripts in different directories may have the same module name.
	each python-source -n 1 "$bin/mypy" --strict --follow-imports silent --no-error-summary --cache-dir .cache/mypy || failed=1
}

check_java() {
	installed "Java 25" javac --release 25 --version && installed Maven command -v mvn || return 0
	jars=$(./scripts/linters.sh java)
	each java java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$jars/*" com.puppycrawl.tools.checkstyle.Main \
		-c tools/lint/checkstyle.xml >"$tmp/checkstyle" && return
	cat "$tmp/checkstyle"
	failed=1
}

if [ $# -gt 0 ]; then
	printf '%s\n' "$@" | sed -e "s|^$PWD/||" -e 's|^\./||' >"$tmp/files"
else
	new_files >"$tmp/files"
fi
while IFS= read -r file; do
	if [ ! -f "$file" ]; then
		[ $# -gt 0 ] || continue # a link to a directory
		echo "$file is not a file. Paths are relative to the top of the repository." >&2
		exit 2
	fi
	case $file in internal/console/web/files/lib/*) continue ;; esac # unmodified libraries
	kind=$(language "$file")
	[ -n "$kind" ] || continue
	echo "$file" >>"$tmp/$kind"
	is_test "$file" || echo "$file" >>"$tmp/$kind-source"
done <"$tmp/files"

failed=0
[ ! -e "$tmp/shell" ] || check_shell
[ ! -e "$tmp/javascript" ] || check_javascript
[ ! -e "$tmp/python" ] || check_python
[ ! -e "$tmp/java" ] || check_java
exit $failed
