package jolokia

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// destinationKey returns the value of destinationName for a destination.
//
// ActiveMQ's encoding gives the queues a:b and a_b the same value. If several destinations collide,
// the destination whose name needs no encoding keeps the value. The others get "~" and a checksum
// of their name appended. An operation therefore always reaches the destination that was listed.
func (v *view) destinationKey(d message.Destination) string {
	key := encode(d.Name)
	if key == d.Name || v.b == nil {
		return key
	}
	if v.lists.uniqueNames == nil {
		v.findCollisions()
	}
	if unique, collides := v.lists.uniqueNames[d]; collides {
		return unique
	}
	return key
}

func (v *view) findCollisions() {
	groups := map[message.Destination][]message.Destination{} // by the encoded name
	v.b.Walk(func(f *broker.Found) bool {
		d := f.Destination()
		if key := encode(d.Name); !f.Durable() && (key != d.Name || strings.ContainsAny(key, "_&\uFFFD")) {
			encoded := message.Destination{Kind: d.Kind, Name: key}
			groups[encoded] = append(groups[encoded], d)
		}
		return true
	})
	v.lists.uniqueNames, v.lists.byUniqueName = map[message.Destination]string{}, map[string]message.Destination{}
	for encoded, group := range groups {
		for _, d := range group {
			if len(group) == 1 || d == encoded {
				continue
			}
			unique := fmt.Sprintf("%s~%08x", encoded.Name, crc32.ChecksumIEEE([]byte(d.Name)))
			for groups[message.Destination{Kind: d.Kind, Name: unique}] != nil {
				unique += "~"
			}
			v.lists.uniqueNames[d], v.lists.byUniqueName[unique] = unique, d
		}
	}
}

// A nameSet holds the names that a search has returned. Clients choose client ids and subscription names,
// so these can collide too. As in ActiveMQ, only the first MBean of a name exists.
type nameSet map[string]struct{}

// add reports whether a name is new.
func (s nameSet) add(n *name) bool {
	if len(n.keys) <= 4 { // the broker, a destination or a service; these are unique
		return true
	}
	text := n.String()
	_, seen := s[text]
	s[text] = struct{}{}
	return !seen
}
