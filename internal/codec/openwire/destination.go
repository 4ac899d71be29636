package openwire

import (
	"net/url"
	"strings"
)

// A Destination is a queue or a topic. Name may be a comma-separated list of names, and may have
// options after a question mark.
type Destination struct {
	Kind Type // TypeQueue, TypeTopic, TypeTempQueue or TypeTempTopic
	Name string
}

// Type returns the kind of the destination.
func (x *Destination) Type() Type { return x.Kind }

func (x *Destination) fields(c *coder) { c.text(&x.Name) }

func (x *Destination) hash() uint32      { return hash(x.Name, int64(x.Kind), 0) }
func (x *Destination) equal(d Data) bool { return same(x, d) }

// TrimName removes the characters that ActiveMQ ignores around a destination name.
func TrimName(name string) string {
	return strings.TrimFunc(name, func(r rune) bool { return r <= ' ' })
}

// Undecodable reports whether ActiveMQ and its Java client close a connection that delivers this name. x may be nil.
func (x *Destination) Undecodable() bool {
	if x == nil {
		return false
	}
	names, options, _ := strings.Cut(x.Name, "?")
	for option := range strings.SplitSeq(options, "&") {
		if _, err := url.QueryUnescape(option); err != nil && strings.Contains(option, "=") {
			return true
		}
	}
	for part := range strings.SplitSeq(names, ",") {
		if part != names && strings.HasSuffix(TrimName(part), "://") {
			return true
		}
	}
	return TrimName(names) == ""
}
