package replica

import (
	"slices"
	"testing"
	"time"
)

func TestProposeLater(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		c.converge()
		applied := make(chan string, 2*maxLater)
		later := func() string {
			b := c.batch()
			l.node.Submit(0, []byte(b), true, waiterFunc(func(_ any, err error) {
				l.checker().outcome(b, err)
				applied <- b
			}))
			return b
		}
		entries := func(do func()) int {
			before := l.node.wal.LastIndex()
			do()
			return int(l.node.wal.LastIndex() - before)
		}

		var want []string
		joined := entries(func() {
			for range 20 {
				want = append(want, later())
				<-time.After(laterDelay / 2)
				c.confirm(1)
			}
		})
		var got []string
		for len(applied) > 0 {
			got = append(got, <-applied)
		}
		if joined != 20 || !slices.Equal(got, want) {
			t.Errorf("20 awaited proposals needed %d entries, and the others were applied as %v, want %v", joined, got, want)
		}

		if alone := entries(func() { later(); <-time.After(laterDelay + time.Millisecond) }); alone != 1 {
			t.Errorf("a lone proposal has %d entries after the delay", alone)
		}
		<-applied
		many := entries(func() {
			for range maxLater {
				later()
			}
			<-time.After(time.Millisecond)
		})
		if many != 1 {
			t.Errorf("%d proposals have %d entries before the delay", maxLater, many)
		}
		c.converge()
	})
}
