package defects

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/load"
)

// Defect 8: queues were unreadable or incomplete after some failovers, and data sent to a slave was
// never verified. This scenario kills masters under load and then flips a bit in a slave's log. It
// fails if a failover leaves data with a bad checksum, if a confirmed message is missing, or if the
// corrupt node keeps using its data.
func corruptionIsRepaired(s *fixture) {
	c, m := s.trio()
	run := load.Start(s.ctx, load.Plan{Addrs: c.Addrs(), Queues: []string{"/queue/08"}, Producers: 1, Consumers: 1, Window: 20, Size: 1024, Prefetch: 20,
		Rate: 500, Burst: true, NoHeartBeats: true})
	defer run.Stop()
	for range 3 {
		_, from, _ := run.History.Counts()
		s.until("messages are confirmed", func() bool { _, now, _ := run.History.Counts(); return now > from+200 })
		s.kill(m)
		m = s.waitHealthy(c)
	}
	run.StopProducers()
	s.must(run.Drain(s.ctx))
	run.Stop()
	for _, bad := range run.History.Check(true) {
		s.Error(bad)
	}
	slave := c.Others(m)[0]
	s.kill(slave)
	dir := filepath.Join(slave.Dir, "leveldb", "log")
	if r, err := wal.Verify(vfs.Default, dir); err != nil || r.Entries < 100 {
		s.Errorf("the log after failovers has %d entries: %v", r.Entries, err)
	}
	s.connect(m).send("/queue/08.after", numbered(5)...)
	s.flipBit(dir)
	mark := slave.Log.Mark()
	s.must(slave.Start())
	s.waitLog(slave, mark, "The store is damaged")
	s.waitLog(slave, mark, "| Attached |")
	m = s.waitHealthy(c)
	s.wantContents(m, "/queue/08.after", numbered(5)...)
}

// flipBit flips one bit of a record in the middle of the first log segment. It skips the padding
// between records, which is shorter than eight bytes and has no checksum.
func (s *fixture) flipBit(dir string) {
	s.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	s.must(err)
	if len(files) == 0 {
		s.Fatalf("no segment in %s", dir)
	}
	b, err := os.ReadFile(files[0])
	s.must(err)
	end := len(b)
	for end > 0 && b[end-1] == 0 {
		end--
	}
	for at := end / 2; at < end/2+8; at++ {
		b[at] ^= 1
		s.must(os.WriteFile(files[0], b, 0o600))
		if _, err := wal.Verify(vfs.Default, dir); errors.Is(err, wal.ErrCorrupt) {
			return
		}
		b[at] ^= 1
	}
	s.Fatalf("no checksum covers the eight bytes at offset %d of %s", end/2, files[0])
}
