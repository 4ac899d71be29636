package message

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// An Origin is the identity under which bridges forward a message. A move gives a message a new
// Key, but keeps its Origin. The next broker therefore recognizes a message that it has received
// before the move. Each intended copy has an Origin of its own.
type Origin struct {
	Key         string      // the first key of the message at this broker
	Destination Destination // the first queue or topic of the message at this broker
	Route       string      // distinguishes copies whose other fields are equal
}

// A Holder is a queue, or a topic with the name of a durable subscription.
type Holder struct {
	Destination  Destination
	Subscription string
}

// An originRecord precedes the current key in the Identity of a moved message:
//
//	"ID:copy-of-" heir "|" subscription "|" maker "|" route "|" base64(kind name) "|" base64(key) "|" current key
//
// Assigning an identity therefore erases the record.
type originRecord struct {
	Origin
	heir         string // digest of the only destination for which the record applies; a fan-out shares one header
	subscription string // digest of the durable subscription that first had the message, or ""
	maker        string // digest that stands for this broker if other brokers can have a copy with the same Origin, or ""
}

const originPrefix = CopyPrefix + "of-"

func shortDigest(s string) string {
	if s == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(s))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// splitIdentity returns the encoded originRecord, with its final bar, and the current key.
func (m *Message) splitIdentity() (record, key string) {
	rest, ok := strings.CutPrefix(m.Identity, originPrefix)
	if !ok {
		return "", m.Identity
	}
	i := strings.LastIndexByte(rest, '|') + 1
	return rest[:i], rest[i:]
}

// originRecord returns the record that applies to the copy of m in d.
func (m *Message) originRecord(d Destination) (r originRecord, ok bool) {
	text, _ := m.splitIdentity()
	if strings.Count(text, "|") != 6 {
		return r, false
	}
	f := strings.Split(text, "|")
	dest, err1 := base64.RawURLEncoding.DecodeString(f[4])
	key, err2 := base64.RawURLEncoding.DecodeString(f[5])
	if err1 != nil || err2 != nil || len(dest) == 0 || f[0] != shortDigest(d.String()) {
		return r, false
	}
	first := Destination{Kind: Kind(dest[0]), Name: string(dest[1:])}
	return originRecord{Origin{string(key), first, f[3]}, f[0], f[1], f[2]}, first.Kind == Queue || first.Kind == Topic
}

func (r *originRecord) encode() string {
	text := base64.RawURLEncoding.EncodeToString
	dest := append([]byte{byte(r.Destination.Kind)}, r.Destination.Name...)
	return originPrefix + strings.Join([]string{r.heir, r.subscription, r.maker, r.Route, text(dest), text([]byte(r.Key)), ""}, "|")
}

// OriginIn returns the origin of the copy of m that the queue or topic d delivers.
func (m *Message) OriginIn(d Destination) Origin {
	if r, ok := m.originRecord(d); ok {
		if d != r.Destination { // the dead letters of two subscriptions, or of two brokers' copies, are different messages
			r.Route += r.subscription + r.maker
		}
		return r.Origin
	}
	o := Origin{Key: m.Key(), Destination: d}
	// A bridge delivers the copies for several topics with one key, and routing rules can merge them.
	if sent := m.Destination; sent != d && sent.Kind == Topic && (d.Kind == Queue || !sent.Composite()) {
		if _, bridged := m.Property(BrokerPath); bridged {
			o.Route = shortDigest(sent.Name)
		}
	}
	return o
}

// RoutedTo returns a copy of m with the destination d, and with the origin that m has in d.
func (m *Message) RoutedTo(d Destination) *Message {
	c := *m
	if o := m.OriginIn(d); o.Route != "" && o.Key == m.Key() && !strings.Contains(o.Key, "|") {
		r := originRecord{Origin: o, heir: shortDigest(d.String())}
		c = *m.WithIdentity(r.encode() + o.Key)
	}
	if c.Destination = d; c.Original.IsZero() {
		c.Original = m.Destination
	}
	return &c
}

// Succeeding returns m, which has a new key and replaces old, with the origin that old has in from.
// At most one of the targets inherits the origin. The others receive new copies.
func (m *Message) Succeeding(old *Message, from Holder, to ...Holder) *Message {
	r, ok := old.originRecord(from.Destination)
	if !ok {
		r = originRecord{Origin: old.OriginIn(from.Destination), subscription: shortDigest(from.Subscription)}
		if _, bridged := old.Property(BrokerPath); bridged && (from.Subscription != "" || old.Destination != from.Destination) {
			r.maker = shortDigest(strings.TrimRight(m.Key(), "0123456789")) // the producer of a new key is unique to a master
		}
	}
	var heir Destination
	for _, h := range to {
		returns := h.Destination == r.Destination && shortDigest(h.Subscription) == r.subscription
		if h.Destination.Kind == Queue && (returns || heir.IsZero() && !m.Destination.Kind.IsTopic()) || returns && len(to) == 1 {
			heir = h.Destination
		}
	}
	switch r.heir = shortDigest(heir.String()); {
	case m.Identity == "" || strings.Contains(m.Key(), "|"):
		return m
	case heir.IsZero():
		return m.WithIdentity(m.Key()) // an earlier attempt of the move may have had other targets
	}
	return m.WithIdentity(r.encode() + m.Key())
}
