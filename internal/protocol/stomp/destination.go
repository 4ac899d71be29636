package stomp

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// Destination prefixes. A client names its own temporary destinations with the temp prefixes. Other
// clients see those destinations with the remote-temp prefixes.
const (
	queuePrefix           = "/queue/"
	topicPrefix           = "/topic/"
	tempQueuePrefix       = "/temp-queue/"
	tempTopicPrefix       = "/temp-topic/"
	remoteTempQueuePrefix = "/remote-temp-queue/"
	remoteTempTopicPrefix = "/remote-temp-topic/"
)

// destination parses a destination name, or a comma-separated list of names ("/queue/A,/topic/B").
// A temporary destination is created on first use. A name without a prefix has the kind of the
// first name in the list, or is a queue. Options after "?" are returned separately.
func (s *session) destination(name string) (message.Destination, url.Values, error) {
	base, query, hasQuery := strings.Cut(name, "?")
	var options url.Values
	if hasQuery {
		var err error
		if options, err = url.ParseQuery(query); err != nil {
			return message.Destination{}, nil, protocolErrorf(badHeader, "The options of destination %.200q are invalid. Use the form ?consumer.prefetchSize=10.", name)
		}
	}
	if !strings.Contains(base, ",") {
		d, err := s.singleDestination(base, message.Queue)
		if hasQuery || len(name) > len(remoteTempQueuePrefix)+len(d.Name) { // no limit counts options and white space
			d.Name = strings.Clone(d.Name)
		}
		return d, options, err
	}
	var all []message.Destination
	kind := message.Queue
	for part := range strings.SplitSeq(strings.TrimRight(base, ", "), ",") {
		d, err := s.singleDestination(part, kind)
		if err != nil {
			return message.Destination{}, nil, err
		}
		d.Name = strings.Clone(d.Name)
		all = append(all, d)
		kind = all[0].Kind
	}
	return message.Join(all), options, nil
}

type prefix struct {
	text string
	kind message.Kind
}

// prefixes are the destination prefixes that a client may use.
var prefixes = []prefix{
	{queuePrefix, message.Queue}, {topicPrefix, message.Topic},
	{remoteTempQueuePrefix, message.TempQueue}, {remoteTempTopicPrefix, message.TempTopic},
	{tempQueuePrefix, message.TempQueue}, {tempTopicPrefix, message.TempTopic},
}

// isDestination reports whether every comma-separated part of value has a STOMP destination prefix.
func isDestination(value string) bool {
	for part := range strings.SplitSeq(value, ",") {
		if !slices.ContainsFunc(prefixes, func(p prefix) bool { return strings.HasPrefix(strings.TrimSpace(part), p.text) }) {
			return false
		}
	}
	return true
}

// singleDestination parses one destination name. kind applies if the name has no prefix.
func (s *session) singleDestination(name string, kind message.Kind) (message.Destination, error) {
	name = strings.TrimSpace(name) // accept "destination: /queue/x", as ActiveMQ does
	for _, p := range prefixes {
		rest, ok := strings.CutPrefix(name, p.text)
		if !ok {
			continue
		}
		if p.text == tempQueuePrefix || p.text == tempTopicPrefix {
			return s.temporary(p.kind, name)
		}
		if rest = strings.TrimSpace(rest); rest == "" {
			return message.Destination{}, protocolErrorf(badHeader, "The destination %.200q has no name.", name)
		}
		return message.Destination{Kind: p.kind, Name: rest}, nil
	}
	if name == "" {
		return message.Destination{}, protocolErrorf(missingHeader, "The destination is empty.")
	}
	return message.Destination{Kind: kind, Name: name}, nil
}

// temporary returns the client's temporary destination with this name, and creates it on first use.
func (s *session) temporary(kind message.Kind, name string) (message.Destination, error) {
	if d, ok := s.temps[name]; ok {
		return d, nil
	}
	if err := s.keep(len(name)); err != nil {
		return message.Destination{}, err
	}
	name = strings.Clone(name)
	// Generate a unique name, because other clients may choose the same name.
	d, err := s.bc.TempDestination(kind, s.id+":"+strconv.Itoa(len(s.temps)+1))
	if err != nil {
		s.drop(len(name))
		return message.Destination{}, err
	}
	if s.temps == nil {
		s.temps = make(map[string]message.Destination)
	}
	s.temps[name] = d
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.tempNames == nil {
		s.mu.tempNames = make(map[message.Destination]string)
	}
	s.mu.tempNames[d] = name
	return d, nil
}

// appendDestination appends a header with this client's name for a destination.
func (s *session) appendDestination(b []byte, header string, d message.Destination) []byte {
	b = append(append(b, header...), ':')
	if !d.Composite() {
		return append(s.appendName(b, d), '\n')
	}
	all, err := d.Split()
	if err != nil {
		all = []message.Destination{d}
	}
	for i, one := range all {
		if i > 0 {
			b = append(b, ',')
		}
		b = s.appendName(b, one)
	}
	return append(b, '\n')
}

// appendName appends the name of one destination.
func (s *session) appendName(b []byte, d message.Destination) []byte {
	prefix := queuePrefix
	switch d.Kind {
	case message.Topic:
		prefix = topicPrefix
	case message.TempQueue, message.TempTopic:
		s.mu.Lock()
		own, ok := s.mu.tempNames[d]
		s.mu.Unlock()
		if ok {
			return s.version.AppendValue(b, own)
		}
		if prefix = remoteTempQueuePrefix; d.Kind == message.TempTopic {
			prefix = remoteTempTopicPrefix
		}
	}
	return s.version.AppendValue(append(b, prefix...), d.Name)
}
