package cli

import (
	"regexp"
	"runtime/debug"
)

// versionNumber is the number of the release. Between releases, it is the next number with the
// suffix "-dev". The Makefile reads this line.
const versionNumber = "0.6.0-dev"

// Version is the version of the program: its number and, if the build has recorded it, the commit,
// as in "1.2.0+0123abcd". The suffix ".dirty" marks uncommitted changes. A value that is set with
// the linker's flag -X is used unchanged.
var Version string

func init() {
	if Version == "" {
		Version = versionNumber
		if info, ok := debug.ReadBuildInfo(); ok {
			Version += commitSuffix(info)
		}
	}
}

// commitSuffix returns the part of the version that names the commit, or "" if the commit is unknown.
func commitSuffix(info *debug.BuildInfo) string {
	var commit, dirty string
	// After "go install MODULE@COMMIT", only the module's pseudo-version has the commit.
	if m := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Main.Version); m != nil {
		commit = m[1]
	}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ".dirty"
		}
	}
	if commit == "" {
		return ""
	}
	return "+" + commit[:min(len(commit), 8)] + dirty
}
