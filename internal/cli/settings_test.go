package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestSettings parses common spellings of flags and arguments.
func TestSettings(t *testing.T) {
	t.Setenv("QUORATE_CONFIG", "")
	for line, want := range map[string]string{ // want is "file|peers|stomp", or a part of the error
		"":                                 "||",
		"--peers n1 --peers=n2 --peers n3": "|n1,n2,n3|",
		"--peers n1,n2,n3":                 "|n1,n2,n3|",
		"--peers n1,n2,n3 --peers n4":      "a list cannot be combined",
		"--peers n1 --peers n2;n3":         "a list cannot be combined",
		"--stomp a:1 --stomp b:1":          "||b:1",
		"-c a.xml":                         "a.xml||",
		"--config=":                        "is empty",
		"--config= a.xml":                  "is empty",
		"-config a.xml":                    "did you mean --config?",
		"-config=a.xml":                    "-config=a.xml: did you mean --config?",
		"a.xml":                            "a.xml||",
		"file:a":                           "file:a||",
		"xbean:file:a":                     "xbean:file:a||",
		"settings.go":                      "settings.go||", // accepted because the file exists
		"nothing":                          "the path of an activemq.xml",
		"a.xml b.xml":                      "already given",
		"-D x":                             "expected -Dname=value",
	} {
		c := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
		s := settingsOf(c)
		got := ""
		c.RunE = func(_ *cobra.Command, args []string) error {
			src, err := s.sources(args)
			got = src.File + "|" + src.Flags["peers"] + "|" + src.Flags["stomp"]
			return err
		}
		c.SetArgs(strings.Fields(line))
		if err := c.Execute(); err != nil && strings.Contains(err.Error(), want) {
			continue
		} else if err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", line, got, err, want)
		}
	}
}
