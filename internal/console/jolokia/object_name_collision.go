package jolokia

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
)

// destinationKey returns the value of the key destinationName in a destination's MBean name.
// ActiveMQ's encoding can give different destinations the same value, such as the queues a:b and
// a_b. In such a collision, the destination whose name needs no encoding keeps the value. Each
// other destination gets a suffix of "~" and a checksum of its name. An operation on a listed MBean
// therefore always reaches the right destination.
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
	v.b.Walk(func(f *master.Found) bool {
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

// A nameSet holds the MBean names that a search has already returned. MBean names contain client
// ids and subscription names, which clients choose, so two MBeans can have the same encoded name.
// As in ActiveMQ, only the first MBean with a given name is visible.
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

// countBeans returns the number of MBeans with a name, including those that a nameSet hides.
func (v *view) countBeans(n *name) (count int) {
	for _, s := range sources {
		if s.mayMatch(n) {
			s.beans(v, func(b bean) bool {
				if n.matches(&b.name) {
					count++
				}
				return true
			})
		}
	}
	return count
}
