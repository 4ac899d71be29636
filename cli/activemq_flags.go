package cli

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ActiveMQ has commands of the same names. Their options are understood as well, so that
// scripts and habits need not change.

// spellings are ActiveMQ's names of options that mean the same here.
var spellings = map[string]string{
	"brokerUrl": "broker-url", "parallelThreads": "threads", "clientId": "client-id", "messageSize": "size",
	"payload": "message", "payloadURL": "payloadUrl",
}

// spelling finds the option that is meant, also where capitals, hyphens or underscores
// differ.
func spelling(f *pflag.FlagSet, name string) pflag.NormalizedName {
	if ours, ok := spellings[name]; ok {
		return pflag.NormalizedName(ours)
	}
	for theirs, ours := range spellings {
		if plain(theirs) == plain(name) {
			name = ours
		}
	}
	f.VisitAll(func(known *pflag.Flag) {
		if plain(known.Name) == plain(name) {
			name = known.Name
		}
	})
	return pflag.NormalizedName(name)
}

func plain(name string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(name))
}

// habits are options that only ActiveMQ has, of both commands.
type habits struct {
	each  int // messages of each thread; 0: --count says how many
	sleep int // milliseconds
}

func (h *habits) flags(f *pflag.FlagSet) {
	f.SetNormalizeFunc(spelling)
	numberVar(f, &h.each, "messageCount", 0, "how many messages, of each thread")
	numberVar(f, &h.sleep, "sleep", 0, "milliseconds to wait after each message")
}

// apply checks the options and says how many messages all threads have together.
func (h *habits) apply(t *traffic) error {
	if h.each < 0 || h.sleep < 0 {
		return usagef("--messageCount %d, --sleep %d: want 0 or more", h.each, h.sleep)
	}
	if h.each > 0 {
		t.count = h.each * t.threads
	}
	return nil
}

func (h *habits) pause() time.Duration { return time.Duration(h.sleep) * time.Millisecond }

// boolean lets a switch be followed by true or false, as in --persistent false. Then it
// stands among the arguments.
func boolean(name string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 1 && c.Flags().Changed(name) && slices.Contains([]string{"true", "false"}, args[0]) {
			return c.Flags().Set(name, args[0])
		}
		return cobra.NoArgs(c, args)
	}
}

// document reads the file that a URL or a name leads to.
func document(where string) (string, error) {
	path := where
	if u, err := url.Parse(where); err == nil && u.Scheme != "" {
		if u.Scheme != "file" {
			return "", usagef("--payloadUrl %s: want a file, like file:///tmp/order.xml", where)
		}
		path = u.Path
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("--payloadUrl: %w", err)
	}
	return string(b), nil
}

const lorem = "Lorem ipsum dolor sit amet, consectetur adipiscing elit, sed do eiusmod tempor incididunt ut labore et dolore magna aliqua. "
