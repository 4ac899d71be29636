package translation

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	amqpwire "github.com/quorate/quorate/amqp/wire"
	openwirewire "github.com/quorate/quorate/openwire/wire"
)

// A protocol is how clients of one kind send a message and see one.
type protocol interface {
	name() string
	// subscribe returns what prints the next message of a topic, once the broker has confirmed that
	// the subscription is there. Where none comes within the time it prints nothing.
	subscribe(t *testing.T, topic string) func(time.Duration) string
	// send returns when the broker has confirmed the message.
	send(t *testing.T, topic string, m any)
}

// A body is the kind of a message and what it holds.
type body struct {
	kind  string
	value any
}

// patience is how long a broker may need for anything.
const patience = 2 * time.Minute

// A text collects the lines by which a message is printed.
type text struct{ strings.Builder }

func (x *text) line(name string, value any) { fmt.Fprintf(x, "  %s: %s\n", name, show(value)) }

// nothing is what is printed of a message that a client never gets.
const nothing = "  nothing\n"

// show prints a value with its type.
func show(v any) string {
	switch v := v.(type) {
	case string:
		return strconv.Quote(maskIDs(v))
	case []byte:
		return "bytes " + strconv.Quote(maskIDs(string(v)))
	case nil:
		return "null"
	case body:
		return v.kind + " " + show(v.value)
	case []any:
		return "[" + join(v, show) + "]"
	case []openwirewire.Property:
		return "{" + join(v, func(p openwirewire.Property) string { return p.Name + ": " + show(p.Value) }) + "}"
	case amqpwire.Map:
		return "{" + join(v, func(p amqpwire.Pair) string { return fmt.Sprint(p.Key) + ": " + show(p.Value) }) + "}"
	}
	return strings.ReplaceAll(fmt.Sprintf("%T %v", v, v), "wire.", "")
}

func join[T any](all []T, show func(T) string) string {
	var parts []string
	for _, v := range all {
		parts = append(parts, show(v))
	}
	return strings.Join(parts, ", ")
}

var ids = regexp.MustCompile(`ID:[\w.-]+:[\w:.-]+`)

// plain replaces what is another text each time.
func maskIDs(s string) string { return ids.ReplaceAllString(s, "ID:…") }

// coarse is how exactly times are printed, so that a slow machine prints the same.
const timeResolution = 20 * time.Minute

// moment prints a time in milliseconds since 1970 by its distance from now.
func moment(ms int64) string {
	if ms == 0 {
		return "0"
	}
	return "now" + distance(time.Until(time.UnixMilli(ms)))
}

func distance(d time.Duration) string {
	switch d = d.Round(timeResolution); {
	case d > 0:
		return "+" + d.String()
	case d < 0:
		return d.String()
	}
	return ""
}
