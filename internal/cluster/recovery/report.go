package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/protection"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A Report describes the data that a recovery would keep and the data that may be lost.
type Report struct {
	Stores   []*Store   `json:"stores"`
	Best     string     `json:"best"`               // directory of the chosen store
	Messages uint64     `json:"messages"`           // pending messages of the best store's queues and durable subscriptions
	Newest   *time.Time `json:"newest,omitempty"`   // when the newest pending message was sent
	Nodes    int        `json:"nodes"`              // size of the former cluster
	Missing  []string   `json:"missing"`            // nodes for which no intact store was given
	Complete bool       `json:"complete"`           // the best store has every confirmed entry
	GivenUp  bool       `json:"givenUp"`            // an earlier recovery has replaced this cluster with another cluster
	Diverged bool       `json:"diverged,omitempty"` // the cluster continued without the best store

	Requires protection.Set `json:"requires,omitempty"` // what a node of the recovered cluster needs to serve clients

	End replica.Landmark `json:"-"` // the last entry of the best store; zero if that store may lack earlier messages

	// When the best store's node lost contact with its last master, and the last known index of that master's log.
	MasterLost  *time.Time `json:"masterLost,omitempty"`
	MasterEntry uint64     `json:"masterEntry,omitempty"`
	masterTerm  uint64

	lost int // messages that the index has given up; the log may remove some
}

// BestStore returns the chosen store.
func (r *Report) BestStore() *Store {
	return r.Stores[slices.IndexFunc(r.Stores, func(s *Store) bool { return s.Directory == r.Best })]
}

// BehindMaster reports whether the best store lacks entries that its last master was known to have.
func (r *Report) BehindMaster() bool {
	best := r.BestStore()
	end := replica.Position{Term: best.Term, Index: wal.Index(best.Entry)}
	return end.Less(replica.Position{Term: r.masterTerm, Index: wal.Index(r.MasterEntry)})
}

// newReport opens the copy of the best store in the directory fresh, applies its whole log, and
// describes the result. It also updates the log position in best.
func newReport(fsys FS, best *Store, fresh string, all []*Store) (r *Report, err error) {
	r = &Report{Stores: all, Best: best.Directory, GivenUp: best.survivor.GivenUp, Diverged: best.diverged}
	state, options := filepath.Join(fresh, disk.StateDir), backup.OfflineOptions(fsys)
	if best.IndexDamage != "" { // the new cluster has no peer that could supply a missing file
		if err := store.GiveUpMissing(state, options); err != nil {
			return nil, fmt.Errorf("the index of %s is unusable (%w): put its files back, recover another store, or restore a backup", best.Directory, err)
		}
		options.Peers = noPeers
	}
	s, err := store.Open(state, options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if lost, err := s.CountHoles(); err == nil { // after an error, IndexDamage still names the damage
		r.lost = lost
	}
	from, term, membership := s.Applied()
	if from == 0 { // the index is still empty, so the membership comes from the bootstrap record
		if from, term, membership, err = replica.Founding(fsys, fresh); err != nil {
			return nil, err
		}
		if from > 0 {
			s.Settle(from, term, membership)
		}
	}
	log, err := best.openLog(fsys, filepath.Join(fresh, disk.LogDir), from, term)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := replica.Align(log, s); err != nil {
		return nil, err
	}
	if best.Entry = uint64(log.LastIndex()); best.IndexDamage == "" {
		r.End = landmark(fsys, best.Directory, log, log.LastIndex())
	}
	if best.Term, err = log.Term(log.LastIndex()); err != nil {
		return nil, err
	}
	table, err := replica.MemberTable(fsys, fresh, log, from, membership)
	if err != nil {
		return nil, err
	}
	if who := &best.survivor.Identity; who.Cluster == [16]byte{} {
		who.Cluster = table.Cluster
	}
	r.findMissing(table, all)
	r.Complete = r.Complete && best.IndexDamage == "" && membersAreCommitted(log, from)
	s.SetLog(backup.Offline{Log: log})
	if err := replica.Replay(log, s, log.LastIndex()); err != nil {
		return nil, err
	}
	if err := s.Failed(); err != nil { // no reason to refuse, because a running node can repair more damage
		best.Damage, r.Complete = cmp.Or(best.Damage, "the log cannot be applied completely: "+err.Error()), false
	}
	r.Messages, r.Requires = pending(s), protection.In(protection.Required, s.Record)
	if r.Newest, err = newest(s); err != nil {
		return nil, err
	}
	// A node that crashes does not record the loss of its master. A recorded loss that is older
	// than the newest message is therefore out of date.
	if loss := best.survivor.Loss; loss != nil && (r.Newest == nil || loss.At.After(*r.Newest)) {
		r.MasterLost, r.MasterEntry, r.masterTerm = &loss.At, uint64(loss.Master.Index), loss.Master.Term
	}
	return r, nil
}

// noPeers makes a store give up its unreadable messages instead of failing.
func noPeers() []store.Peer { return nil }

// findMissing records the members for which no intact store was given. Every confirmed entry was on
// a majority of the disks. If fewer than a majority are missing, the best remaining store therefore
// has every confirmed entry.
func (r *Report) findMissing(t *membership.Table, all []*Store) {
	r.Nodes, r.Missing = t.Replicas, []string{}
	for _, s := range t.Members {
		if !slices.ContainsFunc(all, func(o *Store) bool {
			return o.Trouble == "" && o.Damage == "" && o.survivor.Identity.ID == s.ID
		}) {
			r.Missing = append(r.Missing, s.Name)
		}
	}
	r.Complete = len(r.Missing) < t.Replicas/2+1 && !r.GivenUp && !r.Diverged
}

// membersAreCommitted reports whether the last membership change is known to be committed. Otherwise a
// majority of the former members may have continued without it.
func membersAreCommitted(log *wal.Log, applied wal.Index) bool {
	for i := max(applied, log.State().Commit) + 1; i <= log.LastIndex(); i++ {
		if entries, err := log.Entries(i, i+1, 0); err != nil || entries[0].Kind != 0 {
			return false
		}
	}
	return true
}

// backlogs returns the queues and durable subscriptions that have pending messages. A subscription without a client id
// holds the broker's own records.
func backlogs(s *store.Store) []store.QueueInfo {
	return slices.DeleteFunc(s.Queues(), func(q store.QueueInfo) bool {
		return q.Depth == 0 || q.Subscription != nil && q.Subscription.Client == ""
	})
}

// pending returns the number of messages in the backlogs.
func pending(s *store.Store) (n uint64) {
	for _, q := range backlogs(s) {
		n += q.Depth
	}
	return n
}

// newest returns when the newest pending message was sent, or nil if there is none.
func newest(s *store.Store) (*time.Time, error) {
	var last int64
	for _, q := range backlogs(s) {
		for lane := range store.Lanes {
			found, err := s.Load(q.ID, store.Pos{Lane: store.Lane(lane), Seq: q.Last - 1}, 1, 1)
			if err != nil {
				return nil, err
			}
			if len(found) == 0 || found[0].Seq != q.Last {
				continue
			}
			if m, err := message.DecodeHeader(found[0].Header); err == nil {
				last = max(last, m.Timestamp)
			}
		}
	}
	if last == 0 {
		return nil, nil
	}
	at := time.UnixMilli(last)
	return &at, nil
}
