package kahadb

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The versions of the index that this package reads. ActiveMQ 5.7 wrote the oldest.
const oldestVersion, newestVersion = 4, 7

// load reads the index into the state.
func (s *state) load(p *pages) error {
	c, err := p.read(0)
	if err != nil {
		return err
	}
	c.Int(4) // skip the store's state (open or closed)
	root := c.Int(8)
	s.checkpoint, s.firstOpen = readOptionalLocation(c), readOptionalLocation(c)
	readOptionalLocation(c) // skip the location of the producer audit
	version := c.Int(4)
	if version < oldestVersion || version > newestVersion {
		return fmt.Errorf("the index has version %d, but only versions %d to %d are supported", version, oldestVersion, newestVersion)
	}
	return walkTree(p, root, readText, func(key string, c *content.Cursor) error {
		if len(key) < 2 || key[1] != ':' || key[0] < '0' || key[0] > '3' {
			return fmt.Errorf("%.60q is not the key of a destination", key)
		}
		return s.destination(name{int64(key[0] - '0'), key[2:]}).load(p, c, version, s)
	})
}

// load reads the B-trees of one destination from the index.
func (d *destination) load(p *pages, c *content.Cursor, version int64, s *state) error {
	orders := []int64{c.Int(8)}
	c.Take(16) // skip the roots of the location and id trees, which list the same messages as the order trees
	subscriptions, pending, locations := int64(-1), int64(-1), int64(-1)
	if c.Bool() {
		subscriptions = c.Int(8)
		c.Take(8) // skip the root of the tree of last acknowledgements
		if pending = c.Int(8); version >= 5 {
			locations = c.Int(8)
		}
	}
	orders = append(orders, c.Int(8), c.Int(8)) // roots of the order trees for low and high priority
	if version >= 7 {
		c.Take(8) // skip the statistics
	}
	for _, root := range orders {
		err := walkTree(p, root, readLong, func(seq int64, c *content.Cursor) error {
			d.messages[s.hash(c.Take(c.Int(2)&0xffff))] = entry{seq, readLocation(c)}
			if d.next = max(d.next, seq+1); version >= 6 {
				c.Take(4) // skip the message size
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if subscriptions == -1 {
		return nil
	}
	return d.loadSubscriptions(p, subscriptions, pending, locations)
}

func (d *destination) loadSubscriptions(p *pages, subscriptions, pending, locations int64) error {
	err := walkTree(p, subscriptions, readText, func(key string, c *content.Cursor) error {
		var f content.Fields
		err := f.Parse(c.Bytes())
		if err == nil {
			_, err = d.subscribe(key, f[4].Bytes)
		}
		return err
	})
	if err != nil || len(d.subscriptions) == 0 {
		return err
	}
	var stored []int64
	for e := range maps.Values(d.messages) {
		stored = append(stored, e.seq)
	}
	slices.Sort(stored)
	err = walkList(p, pending, func(key string, c *content.Cursor) {
		sub, listed := d.subscriptions[key], int64(0)
		for n := c.Int(4); n > 0 && !c.Short; n-- {
			isRange, first := c.Bool(), c.Int(8)
			last := first
			if isRange {
				last = c.Int(8)
			}
			listed += last - first + 1
			// Only sequence numbers of stored messages count as pending, because old ActiveMQ
			// versions also list the sequence number that the next message will get.
			for i, _ := slices.BinarySearch(stored, first); sub != nil && i < len(stored) && stored[i] <= last; i++ {
				sub.pending[stored[i]] = struct{}{}
			}
		}
		if sub != nil {
			sub.dangling = int(min(listed, math.MaxInt32)) - len(sub.pending)
		}
	})
	if err != nil {
		return err
	}
	return walkList(p, locations, func(key string, c *content.Cursor) {
		if at, sub := readLocation(c), d.subscriptions[key]; sub != nil {
			sub.since = at
		}
	})
}
