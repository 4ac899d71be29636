package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

// A prospect is what a recovery would keep, and what may be lost.
type prospect struct {
	Stores   []*surveyed `json:"stores"`
	Best     string      `json:"best"`
	Messages uint64      `json:"messages"`         // pending in the best store, scheduled ones among them
	Newest   *time.Time  `json:"newest,omitempty"` // when the newest of them was sent
	Nodes    int         `json:"nodes"`            // of the former cluster
	Missing  []string    `json:"missing"`          // nodes whose stores were not given
	Complete bool        `json:"complete"`         // nothing that was confirmed can be missing
	GivenUp  bool        `json:"givenUp"`          // another cluster took the place of this one before

	// The last master, as this store's node heard of it before it lost it.
	MasterLost  *time.Time `json:"masterLost,omitempty"`
	MasterEntry uint64     `json:"masterEntry,omitempty"`
	masterTerm  uint64
}

// measure finds out how far the damaged ones of several stores can be read: one of them may
// have more than all others.
func (r *recovery) measure(all []*surveyed) error {
	for _, s := range all {
		if s.Damage == "" || len(all) == 1 {
			continue
		}
		fresh, err := copyStore(s.Directory)
		if err == nil {
			_, err = r.prospect(s, fresh, all)
		}
		if err = errors.Join(err, discard(s.Directory)); err != nil {
			return fmt.Errorf("%s cannot be read, leave it out to go on with the others: %w", s.Directory, err)
		}
	}
	return nil
}

// prospect opens the copy of the best store, with all that is in its log.
func (r *recovery) prospect(best *surveyed, fresh string, all []*surveyed) (p *prospect, err error) {
	p = &prospect{Stores: all, Best: best.Directory, GivenUp: best.survivor.GivenUp}
	s, err := store.Open(filepath.Join(fresh, indexDirectory), store.Options{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	from, term, membership := s.Applied()
	if from == 0 { // nothing is in the index yet: the members stand beside it
		if from, term, membership, err = replica.Founding(vfs.Default, fresh); err != nil {
			return nil, err
		}
		if from > 0 {
			s.Settle(from, term, membership)
		}
	}
	log, err := best.open(filepath.Join(fresh, logDirectory), from, term)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := replica.Align(log, s); err != nil {
		return nil, err
	}
	best.Entry = uint64(log.LastIndex())
	if best.Term, err = log.Term(log.LastIndex()); err != nil {
		return nil, err
	}
	table, err := replica.SeatsOf(vfs.Default, fresh, log, from, membership)
	if err != nil {
		return nil, err
	}
	if who := &best.survivor.Identity; who.Cluster == [16]byte{} {
		who.Cluster = table.Cluster
	}
	p.seats(table, all)
	s.SetLog(backup.Offline{Log: log})
	if err := replica.Replay(log, s, log.LastIndex()); err != nil {
		return nil, err
	}
	p.Messages = uint64(s.Usage().Messages)
	if p.Newest, err = newest(s); err != nil {
		return nil, err
	}
	// A crash does not note how the master was lost. Then there is only an earlier loss.
	if loss := best.survivor.Loss; loss != nil && (p.Newest == nil || loss.At.After(*p.Newest)) {
		p.MasterLost, p.MasterEntry, p.masterTerm = &loss.At, uint64(loss.Master.Index), loss.Master.Term
	}
	return p, nil
}

// open opens the copy of a store's log, or one of what can be read of it behind an entry that
// the index has.
func (s *surveyed) open(dir string, behind wal.Index, term uint64) (*wal.Log, error) {
	if s.broken != "" {
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
		if _, err := wal.Salvage(vfs.Default, s.broken, dir, behind, term); err != nil {
			return nil, err
		}
	}
	return wal.Open(dir, wal.Options{})
}

// seats tells whose stores are missing. Each confirmation was on a majority of the disks, so
// if there are too few missing for one, the best of the others has everything.
func (p *prospect) seats(t *seat.Table, all []*surveyed) {
	p.Nodes, p.Missing = t.Replicas, []string{}
	for _, s := range t.Seats {
		if !slices.ContainsFunc(all, func(o *surveyed) bool {
			return o.Trouble == "" && o.Damage == "" && o.survivor.Identity.ID == s.ID
		}) {
			p.Missing = append(p.Missing, s.Name)
		}
	}
	p.Complete = len(p.Missing) < t.Replicas/2+1 && !p.GivenUp
}

// newest returns when the newest pending message was sent, nil without one.
func newest(s *store.Store) (*time.Time, error) {
	var last int64
	for _, q := range s.Queues() {
		if q.Depth == 0 {
			continue
		}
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

// show prints a prospect.
func (r *recovery) show(p *prospect) error {
	if r.json {
		return printJSON(r.out, p)
	}
	var rows [][]string
	for _, s := range p.Stores {
		state := cmp.Or(s.Trouble, s.Damage)
		if s.Directory == p.Best {
			state = "the best one"
		}
		rows = append(rows, []string{s.Directory, s.Node, strconv.FormatUint(s.Term, 10), strconv.FormatUint(s.Entry, 10), state})
	}
	if err := printTable(r.out, []string{"STORE", "NODE", "TERM", "ENTRY", ""}, rows, nil); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "\n%s has %d messages", p.Best, p.Messages)
	if p.Newest != nil {
		fmt.Fprintf(r.out, ", the newest of %s", p.Newest.Format(time.DateTime))
	}
	fmt.Fprint(r.out, ".")
	if p.Nodes > 1 {
		fmt.Fprintf(r.out, "\nIts cluster had %d nodes.", p.Nodes)
	}
	if p.Nodes > 1 && len(p.Missing) > 0 {
		fmt.Fprintf(r.out, " Not given here are the stores of %s.", strings.Join(p.Missing, ", "))
	}
	fmt.Fprintf(r.out, "\n\n%s\n", p.loss())
	return nil
}

// loss says what may be lost.
func (p *prospect) loss() string {
	i := slices.IndexFunc(p.Stores, func(s *surveyed) bool { return s.Directory == p.Best })
	best := p.Stores[i]
	if p.Complete {
		return "Nothing that was confirmed is lost: this store has all of it, unless one of those above was put back from an older copy."
	}
	if best.Damage != "" && p.Nodes == 1 {
		return fmt.Sprintf("The log of this store is damaged (%s). Entries up to %d can be read: what was confirmed after them is lost.", best.Damage, best.Entry)
	}
	by := ", by nodes whose stores are missing"
	if p.Nodes == 1 {
		by = ""
	}
	text := fmt.Sprintf("Lost is what was confirmed after entry %d of term %d%s. "+
		"An entry has one message or several,\nor acknowledgements: what was consumed there may come again.", best.Entry, best.Term, by)
	if p.GivenUp {
		return text + "\nA person has given up this cluster before, and made another one out of one of its stores. That one has what was confirmed since."
	}
	if p.MasterLost == nil {
		return text + "\nIt is not known how much that is."
	}
	at := p.MasterLost.Format(time.DateTime)
	if ahead := best.end().Less(replica.Position{Term: p.masterTerm, Index: wal.Index(p.MasterEntry)}); !ahead {
		return fmt.Sprintf("%s\nThis node lost its last master on %s, and had everything then. Only what was confirmed later is lost.", text, at)
	}
	return fmt.Sprintf("%s\nThis node lost its last master on %s. The master's log ended with entry %d then: %d entries are missing, and what was confirmed later.",
		text, at, p.MasterEntry, p.MasterEntry-min(best.Entry, p.MasterEntry))
}
