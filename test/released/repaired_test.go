package released

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// The repaired store has three queues with three messages each. A damaged block has destroyed the
// second message of each queue.
const (
	removedQueue     = "removed"     // the operator has moved the lost message to the bin
	holeQueue        = "hole"        // the index has a hole in place of the body
	placeholderQueue = "placeholder" // the index has a placeholder in place of the entry
)

// blockFiller makes a header or a body larger than a block of a table.
var blockFiller = large(40 << 10)

// marker returns a text that appears unchanged in a compressed block, because it repeats nothing.
func marker(queue string) string {
	return map[string]string{removedQueue: "#R7q!Zx2@Vw9%", holeQueue: "^H3k&Ym5*Uj8(", placeholderQueue: ")P4n_Xb6+Tc1="}[queue]
}

// recordRepairs damages tables of a single node, which has no other copy and gives up the unreadable
// messages. The backup is made when the first repair is complete, because a full backup of a store
// with lost messages fails.
func recordRepairs(t *testing.T, release, binary, dir string) {
	n := newNode(t, release, binary)
	n.damaged = true
	n.start(t)
	t.Run("repaired/send", func(t *testing.T) { writeRepairable(n.scene(t, inIndex)) })
	n.writeIndex(t)

	n.damageAndRepair(t, removedQueue)
	n.command(t, "message", "remove", removedQueue, "--id", n.lostID(removedQueue), "--data", n.Dir)
	n.writeIndex(t)
	n.backUp(t, dir)

	n.damageAndRepair(t, holeQueue)
	n.damageAndRepair(t, placeholderQueue)
	must(n.Log.Wait(deadline(t), 0, "the id is lost too"))(t) // the node gives up the entry only after the repair
	n.stop(t)
	n.save(t, dir)
}

func writeRepairable(s *scene) {
	c := s.stomp()
	for _, queue := range []string{removedQueue, holeQueue} {
		c.sendAll("/queue/"+queue, "first"+blockFiller, marker(queue)+blockFiller, "last"+blockFiller)
		s.observe(queue, c.browse("/queue/" + queue)[1].Headers)
	}
	var headers []string // a header line may have 10 KiB
	for i, part := range slices.Collect(slices.Chunk([]byte(blockFiller), 8<<10)) {
		headers = append(headers, "filler"+strconv.Itoa(i), string(part))
	}
	c.send("/queue/"+placeholderQueue, "first", headers...)
	c.send("/queue/"+placeholderQueue, "second", append(headers, "marker", marker(placeholderQueue))...)
	c.send("/queue/"+placeholderQueue, "last", headers...)
}

// lostID returns the ID of the second message of a queue.
func (n *node) lostID(queue string) string {
	return n.observations.Values[inIndex+"."+queue]["message-id"]
}

// damageAndRepair stops the node, changes the marker of a queue in its table, and waits until the
// restarted node has replaced that table.
func (n *node) damageAndRepair(t *testing.T, queue string) {
	n.stop(t)
	damaged := 0
	for _, table := range must(filepath.Glob(filepath.Join(n.store(), "store", "*", "*.sst")))(t) {
		data := must(os.ReadFile(table))(t)
		if at := bytes.Index(data, []byte(marker(queue))); at >= 0 {
			data[at] ^= 0xff
			ok(t, os.Remove(table)) // a checkpoint may share the file
			ok(t, os.WriteFile(table, data, 0o644))
			damaged++
		}
	}
	if damaged != 1 {
		t.Fatalf("%d tables have the marker of the queue %s, want one", damaged, queue)
	}
	mark := n.Log.Mark()
	n.start(t)
	t.Run("repaired/read "+queue, func(t *testing.T) { n.scene(t, inIndex).stomp().browse("/queue/" + queue) })
	must(n.Log.Wait(deadline(t), mark, "Replaced a damaged file of the store"))(t)
}

func checkRepairs(t *testing.T, r recording) {
	t.Run("store", func(t *testing.T) {
		n := r.storedNode(t)
		n.damaged = true
		for _, queue := range []string{holeQueue, placeholderQueue} {
			n.wantRefusal(t, fmt.Sprintf("in queue %q at position 0/2 has no good copy", queue), "store", "verify", n.store())
		}
		n.start(t)
		t.Run("lost messages", func(t *testing.T) { checkLostMessages(n.scene(t, inIndex)) })
		n.stop(t)
	})
	t.Run("backup", func(t *testing.T) {
		r.restoredNode(t).run(t, func(t *testing.T, n *node) {
			t.Run("first repair", func(t *testing.T) { checkFirstRepair(n.scene(t, inIndex)) })
		})
	})
}

// checkLostMessages consumes the intact messages, and deletes the lost ones as "store verify" advises.
func checkLostMessages(s *scene) {
	c := s.stomp()
	c.drain("/queue/"+removedQueue, "first"+blockFiller, "last"+blockFiller)
	c.drain("/queue/"+holeQueue, "first"+blockFiller, "last"+blockFiller)
	c.drain("/queue/"+placeholderQueue, "first", "last")
	wantPending(s, 1)
	s.operator("message", "remove", holeQueue, "--id", s.node.lostID(holeQueue))
	s.operator("queue", "purge", placeholderQueue)
	wantPending(s, 0)
}

// wantPending checks the depth of the queues that have a lost message. Such a message counts as pending.
func wantPending(s *scene, want int) {
	s.Helper()
	for _, queue := range []string{holeQueue, placeholderQueue} {
		s.equal("pending messages in "+queue, list[struct{ Pending int }](s, "queue", "list", queue), []struct{ Pending int }{{want}})
	}
}

func checkFirstRepair(s *scene) {
	c := s.stomp()
	c.drain("/queue/"+removedQueue, "first"+blockFiller, "last"+blockFiller)
	c.drain("/queue/"+holeQueue, "first"+blockFiller, marker(holeQueue)+blockFiller, "last"+blockFiller)
	c.drain("/queue/"+placeholderQueue, "first", "second", "last")
}
