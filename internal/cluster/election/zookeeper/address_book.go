package zookeeper

import (
	"slices"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
)

// An addressBook holds the replication addresses of the other nodes. An address is kept when its
// node leaves ZooKeeper, because the node may still be running.
//
// The last two addresses of each node are kept, because a copy of a node's directory may claim the
// same ID from another host, and its address must not displace the original's. When the book
// exceeds its limit, the oldest address is dropped.
type addressBook struct {
	limit   int
	entries []addressEntry // oldest first
}

type addressEntry struct {
	node    replica.ID // 0 if the address was saved by an earlier run
	address string
}

func newAddressBook(addresses []string, limit int) addressBook {
	b := addressBook{limit: limit}
	for _, a := range addresses {
		b.entries = append(b.entries, addressEntry{address: a})
	}
	return b
}

// addMembers adds the addresses from the member table for nodes that are not in the book yet.
func (b *addressBook) addMembers(t *membership.Table, self replica.ID) {
	if t == nil {
		return
	}
	for _, s := range t.Members {
		known := func(e addressEntry) bool { return e.address == s.Address || e.node == replica.ID(s.ID) }
		if !s.Vacant && s.Address != "" && replica.ID(s.ID) != self && !slices.ContainsFunc(b.entries, known) {
			b.entries = append(b.entries, addressEntry{node: replica.ID(s.ID), address: s.Address})
		}
	}
}

// update adds the addresses of the members in r and reports whether the list changed.
func (b *addressBook) update(r *roster, self replica.ID, own string) bool {
	before := b.list()
	for i := range r.members {
		e := addressEntry{node: r.members[i].node(), address: r.members[i].Link}
		if e.node == self || e.address == "" || slices.Contains(b.entries, e) {
			continue
		}
		b.entries = slices.DeleteFunc(b.entries, func(o addressEntry) bool { return o.address == e.address })
		same := func(o addressEntry) bool { return o.node == e.node }
		if i := slices.IndexFunc(b.entries, same); i >= 0 && slices.ContainsFunc(b.entries[i+1:], same) {
			b.entries = slices.Delete(b.entries, i, i+1)
		}
		b.entries = append(b.entries, e)
	}
	b.entries = slices.DeleteFunc(b.entries, func(o addressEntry) bool { return o.address == own })
	if n := len(b.entries) - b.limit; n > 0 {
		b.entries = slices.Delete(b.entries, 0, n)
	}
	return !slices.Equal(before, b.list())
}

func (b *addressBook) list() []string {
	list := make([]string, 0, len(b.entries))
	for _, e := range b.entries {
		list = append(list, e.address)
	}
	slices.Sort(list)
	return list
}
