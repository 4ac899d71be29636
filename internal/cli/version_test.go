package cli

import (
	"regexp"
	"runtime/debug"
	"testing"
)

// scripts/dist.sh derives the versions of the packages and the chart from this form.
func TestVersionForm(t *testing.T) {
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev)?(\+[0-9a-f]{8}(\.dirty)?)?$`).MatchString(Version) {
		t.Errorf("the version is %q", Version)
	}
}

func TestCommitSuffix(t *testing.T) {
	const pseudo = "v0.0.0-20260102030405-0123abcdef45"
	clone := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "0123abcdef456789"}, {Key: "vcs.modified", Value: modified}}
	}
	for _, c := range []struct {
		name, module string
		settings     []debug.BuildSetting
		want         string
	}{
		{"clone without tags", pseudo, clone("false"), "+0123abcd"},
		{"clone at a tag", "v1.0.0", clone("false"), "+0123abcd"},
		{"modified clone", pseudo + "+dirty", clone("true"), "+0123abcd.dirty"},
		{"go install of a commit", pseudo, nil, "+0123abcd"},
		{"go install of a tag", "v1.0.0", nil, ""},
		{"source archive", "(devel)", nil, ""},
	} {
		if got := commitSuffix(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
