package node

import (
	"cmp"
	"context"
	"io"
	"net"
	"path/filepath"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/history"
)

// streamHistory is the kind of the stream for one request to history.History.Serve.
const streamHistory = "history"

// historyShare is the part of the disk that the history may use by default.
const historyShare = 20

// unknownDiskHistory is the default limit of the history on a disk that does not report its size.
const unknownDiskHistory = 1 << 30

func (n *Node) historyDir() string { return filepath.Join(n.cfg.Store.Dir, disk.HistoryDir) }

// openHistory opens the history of the store, or removes it if it is turned off.
func (n *Node) openHistory() {
	if n.cfg.Usage.History == 0 {
		if err := history.TurnOff(n.env.FS, n.historyDir()); err != nil {
			n.log.Warn("Cannot remove the message history", "error", err)
		}
		return
	}
	n.history = history.Open(n.historyDir(), n.store, history.Options{
		FS: n.env.FS, Retention: n.cfg.Usage.History, Now: n.env.Now, Logger: n.log, Filter: master.HistoryFilter, Peers: n.historyPeers,
		Held:     func() []history.Range { return master.ReplayInput(n.store) },
		Isolated: func() bool { return n.replica.Status().Leader == 0 },
	})
}

func (n *Node) removeHistory() {
	if err := n.env.FS.RemoveAll(n.historyDir()); err != nil {
		n.log.Warn("Cannot remove the message history", "error", err)
	}
}

func (n *Node) historyPeers() (peers []history.Peer) {
	st := n.replica.Status()
	if st.Table == nil {
		return nil
	}
	for _, s := range st.Table.Members {
		if id := replica.ID(s.ID); !s.Vacant && id != st.ID {
			peers = append(peers, history.Peer{Name: s.Name, Dial: func(ctx context.Context) (io.ReadWriteCloser, error) {
				return n.replica.OpenStream(ctx, id, streamHistory)
			}})
		}
	}
	return peers
}

func (n *Node) serveHistory(member string, conn net.Conn) {
	if n.history == nil {
		return
	}
	ctx, cancel := untilClosed(context.Background(), n.halted, 0)
	defer cancel()
	if err := n.history.Serve(ctx, conn); err != nil {
		n.log.Debug("Cannot answer a request for the message history", "member", member, "error", err)
	}
}

func (n *Node) historyLimit() int64 {
	return cmp.Or(n.cfg.Usage.HistoryLimit, n.space.total.Load()/historyShare, unknownDiskHistory)
}

// trimHistory is called at each disk poll, and reports whether it has removed files. left is the space for clients, and
// total the size of the disk, or 0. The history gives way before the disk is tight, and for a snapshot that lacks space.
func (n *Node) trimHistory(left, total int64) bool {
	if n.history == nil {
		return false
	}
	limit := n.historyLimit()
	if n.space.polls%usagePolls == 1 && n.replica.Status().Refusal.Bytes > 0 {
		limit = 0
	}
	removed := n.history.Trim(limit, left-2*tightMargin(total))
	n.space.history.Store(n.history.Status().Bytes)
	return removed > 0
}

// historyStatus returns nil if the history is turned off.
func (n *Node) historyStatus() *console.MessageHistory {
	if n.history == nil {
		return nil
	}
	s := n.history.Status()
	return &console.MessageHistory{Since: s.Since, Bytes: s.Bytes, LimitBytes: n.historyLimit(), RetentionMillis: n.cfg.Usage.History.Milliseconds(),
		ShortenedBy: string(s.Shortage)}
}
