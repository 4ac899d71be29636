package defects

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/wal"
)

// manyFiles is the number of files in a checkpoint of a manyFilesMachine.
const manyFiles = 10_000

// A manyFilesMachine is a state machine that ignores entries and writes checkpoints of many small
// files.
type manyFilesMachine struct {
	fs       vfs.FS
	restored chan int // receives the number of restored files

	mu sync.Mutex
	at logPosition
}

// A logPosition is the position of a checkpoint in the log.
type logPosition struct {
	Index      wal.Index
	Term       uint64
	Membership []byte
}

func (h *manyFilesMachine) Applied() (wal.Index, uint64, []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.at.Index, h.at.Term, h.at.Membership
}

func (h *manyFilesMachine) Apply(wal.Index, uint64, int, []byte) any { return nil }

func (h *manyFilesMachine) Settle(index wal.Index, term uint64, membership []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.at.Index, h.at.Term = index, term
	if membership != nil {
		h.at.Membership = membership
	}
}

func (h *manyFilesMachine) Low() wal.Index { i, _, _ := h.Applied(); return i }

func (h *manyFilesMachine) Checkpoint(dir string) (wal.Index, uint64, []byte, error) {
	index, term, membership := h.Applied()
	if err := h.fs.MkdirAll(dir, 0o755); err != nil {
		return 0, 0, nil, err
	}
	for i := range manyFiles {
		text := fmt.Appendf(nil, "journal %d", i)
		if i == 0 {
			text, _ = json.Marshal(logPosition{index, term, membership})
		}
		if err := h.write(h.fs.PathJoin(dir, fmt.Sprintf("%016x.log", i)), text); err != nil {
			return 0, 0, nil, err
		}
	}
	return index, term, membership, nil
}

func (h *manyFilesMachine) write(path string, text []byte) error {
	f, err := h.fs.Create(path, "heap")
	if err != nil {
		return err
	}
	if _, err := f.Write(text); err != nil {
		return err
	}
	return f.Close()
}

func (h *manyFilesMachine) Restore(dir string) error {
	names, err := h.fs.List(dir)
	if err != nil {
		return err
	}
	f, err := h.fs.Open(h.fs.PathJoin(dir, fmt.Sprintf("%016x.log", 0)))
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := json.Unmarshal(text, &h.at); err != nil {
		return err
	}
	h.restored <- len(names)
	return nil
}

// Defect 21: the list of journals had to fit into a 64 KiB frame, so no slave could attach once
// there were more than about 930. This scenario sends a checkpoint of ten thousand files over real
// replication connections. It fails if the file list has a size limit, or the transfer a time
// limit, that so many files exceed.
func tenThousandFilesAttach(s *fixture) {
	var nodes []*replica.Node
	var heaps []*manyFilesMachine
	ctx, stop := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i := range 3 {
		h := &manyFilesMachine{fs: vfs.NewMem(), restored: make(chan int, 1)}
		n, err := replica.Open(replica.Config{Dir: "/node", FS: h.fs, Machine: h, MemberName: fmt.Sprint(i), Replicas: 3,
			Network: link.TCP{}, Bind: "127.0.0.1:0", Token: "t", Logger: slog.New(slog.DiscardHandler)})
		s.must(err)
		running.Go(func() { _ = n.Run(ctx) })
		nodes, heaps = append(nodes, n), append(heaps, h)
	}
	join := func(n *replica.Node, others ...*replica.Node) {
		var addrs []string
		for _, o := range others {
			addrs = append(addrs, o.Address())
		}
		n.SetAddresses(addrs)
	}
	join(nodes[0], nodes[1])
	join(nodes[1], nodes[0])
	as := func(i int) membership.Participant {
		st := nodes[i].Status()
		return membership.Participant{MemberName: st.MemberName, ID: uint64(st.ID), Address: nodes[i].Address(), Empty: true, Order: uint64(i + 1)}
	}
	table, why := membership.Found(membership.Founding{Replicas: 3, Self: as(0), Others: []membership.Participant{as(1)},
		Waited: time.Minute, Cluster: [16]byte{1}, Vacant: membership.NewID})
	if table == nil {
		s.Fatal(why)
	}
	s.must(nodes[0].FoundAll(table.Append(nil)))
	s.until("the first node leads", func() bool {
		st := nodes[0].Status()
		if st.Leader == 0 {
			nodes[0].Campaign()
		}
		return st.Role == replica.Leader
	})
	join(nodes[2], nodes[0], nodes[1])
	join(nodes[0], nodes[1], nodes[2])
	join(nodes[1], nodes[0], nodes[2])
	select {
	case n := <-heaps[2].restored:
		if n != manyFiles {
			s.Errorf("received %d files, want %d", n, manyFiles)
		}
	case <-s.ctx.Done():
		s.Fatal("the third node did not catch up")
	}
}
