package history

import (
	"math"
	"testing"
)

func (n *node) wantShortage(when string, want Shortage) {
	n.c.t.Helper()
	if got := n.Status().Shortage; got != want {
		n.c.t.Errorf("%s: the shortage is %q, want %q", when, got, want)
	}
}

func TestShortageNamesWhatHasCutTheHistory(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	for range 5 {
		c.pass(50)
	}
	n.wantShortage("in a new cluster", "")
	n.Trim(n.Status().Bytes/2, math.MaxInt64)
	n.wantShortage("at the limit", ShortOfLimit)
	n.wait(11)
	n.wantShortage("with 11 of 24 hours", ShortOfLimit)
	n.wait(2)
	n.wantShortage("with 13 of 24 hours", "")
	n.Trim(n.Status().Bytes/2, math.MaxInt64)
	n.wantShortage("after the removal of files that are 13 hours old", "")

	c.pass(50)
	n.Trim(0, math.MaxInt64)
	n.wantShortage("after a snapshot has taken the space", ShortOfDisk)
	n.wait(13)
	n.Trim(math.MaxInt64, -math.MaxInt32)
	n.wantShortage("on a full disk", ShortOfDisk)
	n.close()
	n.open()
	c.pass(50)
	n.wantShortage("after a restart", "")
}

func TestNodeThatHasJoinedHasNoShortage(t *testing.T) {
	c := newCluster(t, 3)
	late := c.nodes[1]
	for range 5 {
		c.pass(50)
	}
	late.down = true
	c.nodes[0].wait(13)
	c.pass(20)
	late.catchUp()
	c.pass(20)
	late.Trim(late.Status().Bytes/2, math.MaxInt64)
	late.wantShortage("after a snapshot, with old files at the limit", "")
}
