package wallclock

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const year = 365 * 24 * time.Hour

type node struct {
	*Clock
	skew  time.Duration
	down  bool
	ahead time.Duration // the last result of Compare
}

type cluster []*node

func newCluster(skews ...time.Duration) (all cluster) {
	for _, skew := range skews {
		n := &node{skew: skew}
		n.restart()
		all = append(all, n)
	}
	return all
}

func (n *node) restart() {
	n.Clock = New(func() time.Time { return time.Now().Add(n.skew) })
	n.NotBefore(time.Now().Add(-24 * time.Hour))
}

// run exchanges readings for a while, and reports whether any node was found wrong meanwhile.
func (c cluster) run(d time.Duration) (anyWrong bool) {
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(200 * time.Millisecond) {
		for i, n := range c {
			var others []uint64
			for k, other := range c {
				if k != i {
					others = append(others, uint64(k))
				}
				if k != i && !n.down && !other.down {
					n.Observe(uint64(k), other.Read())
				}
			}
			n.ahead = n.Compare(others)
			anyWrong = anyWrong || n.ahead != 0
		}
	}
	return anyWrong
}

// want checks the result of Compare, and how far Now is from the true time.
func (n *node) want(t *testing.T, ahead, off time.Duration) {
	t.Helper()
	if got := time.Until(n.Now()); n.ahead != ahead || got != off {
		t.Errorf("a clock with a skew of %v is reported %v ahead and tells a time %v off, want %v and %v", n.skew, n.ahead, got, ahead, off)
	}
}

func TestClocksAtTheStart(t *testing.T) {
	const s, h = time.Second, time.Hour
	type all = []time.Duration
	for name, c := range map[string]struct {
		skews, ahead, off all
		down              []int
	}{
		"standalone":               {all{year}, all{0}, all{year}, nil},
		"drift":                    {all{-9 * s, 0, 20 * s}, all{0, 0, 0}, all{-9 * s, 0, 20 * s}, nil},
		"one is ahead":             {all{0, 0, year}, all{0, 0, year}, all{0, 0, 0}, nil},
		"one is behind":            {all{-h, 0, 0}, all{-h, 0, 0}, all{0, 0, 0}, nil},
		"two of five":              {all{h, h, 0, 0, 0}, all{h, h, 0, 0, 0}, all{0, 0, 0, 0, 0}, nil},
		"all differ":               {all{0, h, year}, all{0, 0, 0}, all{0, 0, 0}, nil},
		"two nodes, one is ahead":  {all{0, year, 0}, all{0, 0, 0}, all{0, 0, 0}, []int{2}},
		"two nodes, one in a past": {all{0, -year, 0}, all{0, 0, 0}, all{0, 0, 0}, []int{2}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := newCluster(c.skews...)
				for i, n := range nodes {
					n.down = slices.Contains(c.down, i)
				}
				nodes.run(400 * time.Millisecond)
				for i, n := range nodes {
					n.want(t, c.ahead[i], c.off[i])
				}
			})
		})
	}
}

func TestJump(t *testing.T) {
	for _, skew := range []time.Duration{year, -time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(0, 0, 0)
			c.run(time.Second)
			c[0].skew = skew
			c[0].want(t, 0, 0) // before any comparison
			c.run(grace + time.Second)
			c[0].want(t, skew, 0)
			c[1].want(t, 0, 0)
			c[0].skew = Tolerance - time.Second
			c.run(time.Second)
			c[0].want(t, c[0].skew, 0)
			c[0].skew = time.Second
			c.run(time.Second)
			c[0].want(t, 0, time.Second)
		})
	}
}

func TestAllClocksStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(0, 0, 0)
		c.run(time.Second)
		for _, n := range c {
			if n.skew = time.Hour; c.run(grace - time.Second) {
				t.Error("a node is reported as wrong")
			}
		}
		c.run(time.Minute)
		for _, n := range c {
			n.want(t, 0, time.Hour)
		}
	})
}

// The node that stays up remembers that the missing node agreed with it.
func TestRestartWhileAnotherNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(0, 0, 0)
		c.run(time.Second)
		c[2].down, c[1].skew = true, -time.Hour
		c[1].restart()
		c.run(time.Minute)
		c[0].want(t, 0, 0)
		c[1].want(t, -time.Hour, 0)
	})
}

func TestPeersThatTellNothing(t *testing.T) {
	c := New(time.Now)
	c.Observe(1, Reading{1, true})
	c.Observe(1, Reading{})
	if ahead := c.Compare([]uint64{1, 2}); ahead != 0 || c.Ahead().Abs() > time.Minute {
		t.Errorf("the clock is reported %v ahead, and corrected by %v", ahead, c.Ahead())
	}
}
