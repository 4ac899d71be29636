package translation

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	openwirewire "github.com/quorate/quorate/internal/codec/openwire"
)

// A protocol sends and receives messages as a client of one protocol.
type protocol interface {
	name() string
	// subscribe returns when the broker has confirmed the subscription. The returned function
	// formats the next message, or returns the constant nothing after the timeout.
	subscribe(t *testing.T, topic string) func(time.Duration) string
	// send returns when the broker has confirmed the message.
	send(t *testing.T, topic string, m any)
}

// A body is the kind and the content of a message.
type body struct {
	kind  string
	value any
}

// patience limits each wait for a broker.
const patience = 2 * time.Minute

// A text collects the lines of a formatted message.
type text struct{ strings.Builder }

func (x *text) line(name string, value any) { fmt.Fprintf(x, "  %s: %s\n", name, show(value)) }

// nothing is the formatted form of a message that a client does not receive.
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
	return strings.NewReplacer("openwire.", "", "amqp.", "").Replace(fmt.Sprintf("%T %v", v, v))
}

func join[T any](all []T, show func(T) string) string {
	var parts []string
	for _, v := range all {
		parts = append(parts, show(v))
	}
	return strings.Join(parts, ", ")
}

var ids = regexp.MustCompile(`ID:[\w.-]+:[\w:.-]+`)

// maskIDs replaces generated ids, which differ in each run.
func maskIDs(s string) string { return ids.ReplaceAllString(s, "ID:…") }

// timeResolution is the precision of formatted times. It is coarse, so that a slow machine produces
// the same text.
const timeResolution = 20 * time.Minute

// moment formats a Unix time in milliseconds relative to now.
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
