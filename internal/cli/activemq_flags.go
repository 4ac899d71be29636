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

// ActiveMQ also has producer and consumer commands. Quorate's commands of the same names accept
// their options, so that existing scripts keep working.

// flagAliases maps ActiveMQ's option names to the equivalent flags.
var flagAliases = map[string]string{
	"brokerUrl": "broker-url", "parallelThreads": "threads", "clientId": "client-id", "messageSize": "size",
	"payload": "message", "payloadURL": "payloadUrl",
}

// normalizeFlag returns the flag that name refers to. It resolves aliases, and ignores case,
// hyphens and underscores.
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
	return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "-", ""), "_", ""))
}

// activeMQFlags holds the options that producer and consumer accept only for compatibility with
// ActiveMQ.
type activeMQFlags struct {
	perThread int // messages per thread; if 0, --count applies
	sleep     int // milliseconds
}

func (h *activeMQFlags) flags(f *pflag.FlagSet) {
	f.SetNormalizeFunc(normalizeFlag)
	numberVar(f, &h.perThread, "messageCount", 0, "number of messages per thread; overrides --count")
	numberVar(f, &h.sleep, "sleep", 0, "milliseconds to wait after each message")
}

// apply validates the options and sets the total message count of t.
func (h *activeMQFlags) apply(t *traffic) error {
	if h.perThread < 0 || h.sleep < 0 {
		return usagef("--messageCount %d, --sleep %d: both must be 0 or more", h.perThread, h.sleep)
	}
	if h.perThread > 0 {
		t.count = h.perThread * t.threads
	}
	return nil
}

func (h *activeMQFlags) pause() time.Duration { return time.Duration(h.sleep) * time.Millisecond }

// acceptBoolArg allows the named boolean flag to be followed by true or false, as in --persistent
// false. The flag parser treats that word as a positional argument, so the returned argument check
// applies it to the flag.
func acceptBoolArg(name string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) == 1 && c.Flags().Changed(name) && slices.Contains([]string{"true", "false"}, args[0]) {
			return c.Flags().Set(name, args[0])
		}
		return cobra.NoArgs(c, args)
	}
}

// readPayload reads a file, given as a path or as a file URL.
func readPayload(where string) (string, error) {
	path := where
	if u, err := url.Parse(where); err == nil && u.Scheme != "" {
		if u.Scheme != "file" {
			return "", usagef("--payloadUrl %s: must be a local file, such as file:///tmp/order.xml", where)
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
