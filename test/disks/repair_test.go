package disks

import (
	"bytes"
	"context"
	"crypto/sha3"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestDamageInLargeBacklog flips one bit in a backlog of a million messages, first in a body and then in
// two headers. It reports the time and the bytes of each repair. The repair of the body reads the first
// header, so the block cache may still have a good copy of that one.
func TestDamageInLargeBacklog(t *testing.T) {
	if runs := os.Getenv("QUORATE_DAMAGE"); runs != "all" {
		t.Skip("QUORATE_DAMAGE is not all")
	}
	const messages, window = 1_000_000, 2000
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	t.Cleanup(cancel)
	d := &damageBench{bench: &bench{TB: t, ctx: ctx, patience: 20 * time.Minute,
		c: proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true})}}
	for _, n := range d.c.Nodes {
		n.Env = []string{"QUORATE_CONSOLE=off", "QUORATE_RETAINED_LOG_SIZE=0"}
	}
	d.c.Start()
	body := func(i int) []byte { return sha3.SumSHAKE128(fmt.Append(nil, i), 200) }
	const victim, other = messages / 2, messages / 4
	marks := map[int]string{victim: "Qx7Zk2Wv9Jb4Hn6Ty1Fg8Lp3Ds5Mc0Ra", other: "Bu3Ne8Yi1Ko6Vz4Gw9Xj2Cq7Sh5Pf0Td"}
	c := d.dial()
	for i := 1; i <= messages; i++ {
		headers := []string{"destination", "/queue/large", "persistent", "true"}
		if mark := marks[i]; mark != "" {
			headers = append(headers, "mark", mark)
		}
		if i%window == 0 {
			headers = append(headers, "receipt", "sent")
		}
		if d.check(c.Write("SEND", body(i), headers...)); i%window == 0 {
			d.expect(c, "RECEIPT")
		}
	}
	master := d.c.Master(ctx)
	for _, part := range []struct {
		name   string
		target []byte
		cached bool
	}{{"body", body(victim)[100:120], false}, {"its header", []byte(marks[victim][4:20]), true}, {"another header", []byte(marks[other][4:20]), false}} {
		from, size := master.Log.Mark(), d.flipInTables(master, part.target)
		d.check(console.NewClient(master.Dir+"/quorate.sock").Ask(ctx, http.MethodPost, "/api/v1/cluster/verify", nil, new(console.Verification)))
		d.until("the repair is complete", func() bool {
			st, err := d.status(master)
			return err == nil && st.Damage.Problem == ""
		})
		took, fetched := d.repairCost(master.Log.Since(from))
		t.Logf("%s: repaired in %v with %d bytes from other nodes; the tables have %d bytes", part.name, took, fetched, size)
		if fetched == 0 && !part.cached || fetched > size/100 || d.c.Master(ctx) != master {
			t.Fatal("the master has not repaired the damage in place")
		}
	}
	d.requireEqual()
}

// flipInTables flips a bit of target in the tables of a node, and returns their size.
func (d *damageBench) flipInTables(n *proc.Node, target []byte) (size int) {
	d.check(n.Pause())
	defer func() { d.check(n.Resume()) }()
	paths, err := filepath.Glob(filepath.Join(n.Dir, "leveldb", "store", "*", "*.sst"))
	d.check(err)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		d.check(err)
		if size += len(data); bytes.Contains(data, target) {
			d.check(flip.apply(path, target))
		}
	}
	return size
}

var repairLine = regexp.MustCompile(`^(\S+ \S+) \| .*(?:file of the store is damaged|fetchedBytes=(\d+))`)

// repairCost returns the time from the detection of damage to the end of its repair, and the bytes fetched.
func (d *damageBench) repairCost(log []string) (took time.Duration, fetched int) {
	var detected time.Time
	for _, line := range log {
		if m := repairLine.FindStringSubmatch(line); m != nil {
			at, err := time.Parse(time.DateTime, m[1])
			if d.check(err); detected.IsZero() {
				detected = at
			}
			n, _ := strconv.Atoi(m[2]) // 0 for the detection
			took, fetched = at.Sub(detected), fetched+n
		}
	}
	return took, fetched
}
