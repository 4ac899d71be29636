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
var flagAliases = map[string]string{
	"brokerUrl": "broker-url", "parallelThreads": "threads", "clientId": "client-id", "messageSize": "size",
	"payload": "message", "payloadURL": "payloadUrl",
}

// spelling finds the option that is meant, also where capitals, hyphens or underscores
// differ.
func normalizeFlag(f *pflag.FlagSet, name string) pflag.NormalizedName {
	if canonical, ok := flagAliases[name]; ok {
		return pflag.NormalizedName(canonical)
	}
	for alias, canonical := range flagAliases {
		if foldFlagName(alias) == foldFlagName(name) {
			name = canonical
		}
	}
	f.VisitAll(func(known *pflag.Flag) {
		if foldFlagName(known.Name) == foldFlagName(name) {
			name = known.Name
		}
	})
	return pflag.NormalizedName(name)
}

func foldFlagName(name string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(name))
}

// habits are options that only ActiveMQ has, of both commands.
type activeMQFlags struct {
	perThread int // messages of each thread; 0: --count says how many
	sleep     int // milliseconds
}

func (h *activeMQFlags) flags(f *pflag.FlagSet) {
	f.SetNormalizeFunc(normalizeFlag)
	numberVar(f, &h.perThread, "messageCount", 0, "how many messages, of each thread")
	numberVar(f, &h.sleep, "sleep", 0, "milliseconds to wait after each message")
}

// apply checks the options and says how many messages all threads have together.
func (h *activeMQFlags) apply(t *traffic) error {
	if h.perThread < 0 || h.sleep < 0 {
		return usagef("--messageCount %d, --sleep %d: want 0 or more", h.perThread, h.sleep)
	}
	if h.perThread > 0 {
		t.count = h.perThread * t.threads
	}
	return nil
}

func (h *activeMQFlags) pause() time.Duration { return time.Duration(h.sleep) * time.Millisecond }

// boolean lets a switch be followed by true or false, as in --persistent false. Then it
// stands among the arguments.
func acceptBoolArg(name string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 1 && c.Flags().Changed(name) && slices.Contains([]string{"true", "false"}, args[0]) {
			return c.Flags().Set(name, args[0])
		}
		return cobra.NoArgs(c, args)
	}
}

// document reads the file that a URL or a name leads to.
func readPayload(where string) (string, error) {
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
