package amqstore

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/migrate/amqstore/leveldb"
)

// A Replica describes one copy of a replicated LevelDB store.
type Replica struct {
	Dir      string `json:"directory"`
	End      int64  `json:"position"`
	Messages int    `json:"messages"`
	Chosen   bool   `json:"chosen"`
	State    string `json:"state"`
}

// chooseReplicas keeps only the newest replica of each cluster in s.Stores.
func (s *Source) chooseReplicas(ctx context.Context, o Options) error {
	var clusters [][]*content.Store
	for _, store := range s.Stores {
		if store.Lineage == nil {
			continue
		}
		i := slices.IndexFunc(clusters, func(c []*content.Store) bool {
			return slices.ContainsFunc(c, func(other *content.Store) bool {
				return isReplica(store.Dir) && isReplica(other.Dir) || store.Lineage.Relation(other.Lineage) == content.Same
			})
		})
		if i < 0 {
			i, clusters = len(clusters), append(clusters, nil)
		}
		clusters[i] = append(clusters[i], store)
	}
	for _, replicas := range clusters {
		if len(replicas) > 1 {
			if err := s.choose(ctx, replicas, o); err != nil {
				return err
			}
		} else if isReplica(replicas[0].Dir) {
			s.warn("%s is one replica of a cluster, and another replica may be newer. Name at least two of three replicas to have them compared", replicas[0].Dir)
		}
		// A slave's index can lack records, and a log with gaps cannot show that. A comparison with the master's index can.
		chosen := replicas[slices.IndexFunc(replicas, func(store *content.Store) bool { return slices.Contains(s.Stores, store) })]
		intact := slices.DeleteFunc(replicas, func(store *content.Store) bool { return len(store.Damage) > 0 })
		if isReplica(chosen.Dir) && chosen.StaleLogs > 0 && len(intact) < 3 { // ActiveMQ's default; no file records the configured number
			chosen.Unproven = append(chosen.Unproven, "the replica "+chosen.Dir)
			chosen.Warn("the index may be a slave's, which can lack messages and keep deleted queues, and ActiveMQ has deleted log files that are needed to check it. " +
				"Name all replicas, because the check needs three intact ones. If this is the replica of the last master, which ActiveMQ's logs name, its index is right")
		}
	}
	return nil
}

const nameTheMaster = "Import only the replica of the last master, which ActiveMQ's logs name, and the others' BROKERNAME/scheduler directories"

// A comparison holds the position at which each pair of replicas diverges, or -1.
type comparison map[[2]*content.Store]int64

// confirmed reports whether the replica s may be chosen for the import. Wherever another replica
// diverges from s, more replicas must have the record of s than that of its rival. Length alone does
// not decide, because ActiveMQ's log has no election terms, so the log of a former master can be
// longer and still wrong. A replica that is merely behind another one lacks confirmed messages.
func (c comparison) confirmed(s *content.Store, all []*content.Store) bool {
	return !slices.ContainsFunc(all, func(rival *content.Store) bool {
		if c[[2]*content.Store{s, rival}] < 0 {
			return rival.Lineage.End > s.Lineage.End
		}
		return c.votes(s, rival, all) <= c.votes(rival, s, all)
	})
}

// votes counts the replicas that have the record of s at the position where rival diverges from s.
func (c comparison) votes(s, rival *content.Store, all []*content.Store) (n int) {
	at := c[[2]*content.Store{s, rival}]
	for _, witness := range all {
		if own := c[[2]*content.Store{s, witness}]; c[[2]*content.Store{witness, rival}] == at && (own < 0 || own > at) {
			n++
		}
	}
	return n
}

// byPreference sorts the best replica first. At one position, that is usually the master.
func byPreference(a, b *content.Store) int {
	return cmp.Or(cmp.Compare(b.Lineage.End, a.Lineage.End), len(a.Damage)-len(b.Damage), len(a.Revived)-len(b.Revived), a.StaleLogs-b.StaleLogs)
}

func (s *Source) choose(ctx context.Context, all []*content.Store, o Options) error {
	slices.SortStableFunc(all, byPreference)
	c := comparison{}
	for i, a := range all {
		c[[2]*content.Store{a, a}] = -1
		for _, b := range all[:i] {
			at, err := leveldb.Divergence(ctx, a, b)
			if err != nil {
				return err
			}
			c[[2]*content.Store{a, b}], c[[2]*content.Store{b, a}] = at, at
		}
	}
	i := slices.IndexFunc(all, func(store *content.Store) bool { return c.confirmed(store, all) })
	chosen := all[max(i, 0)]
	if len(all) > 2 && !slices.ContainsFunc(all, func(store *content.Store) bool {
		return store != chosen && store.Lineage.End >= chosen.Lineage.Logs[0].Start
	}) {
		// Every write reaches a quorum, so in a real cluster the log of at least one other replica
		// would overlap the chosen log.
		return fmt.Errorf("%s has the highest log position, but its log begins at %d, after the end of every other replica. "+
			"It may be left over from an earlier cluster, or belong to another one. %s", chosen.Dir, chosen.Lineage.Logs[0].Start, nameTheMaster)
	}
	var divergences []string
	for _, store := range all {
		at := c[[2]*content.Store{chosen, store}]
		s.Replicas = append(s.Replicas, Replica{store.Dir, store.Lineage.End, store.Messages(), store == chosen, describe(store, chosen, at)})
		if at >= 0 {
			divergences = append(divergences, fmt.Sprintf("%s and %s diverge at log position %d.\n%s\n%s", chosen.Dir, store.Dir, at, onlyIn(chosen, store), onlyIn(store, chosen)))
		}
	}
	if i < 0 {
		return fmt.Errorf("%s\nNo majority shows which replica is right. %s. Afterwards, --merge adds the messages that only another replica has",
			strings.Join(divergences, "\n"), nameTheMaster)
	}
	if err := cmp.Or(checkRelated(chosen, all), checkReadable(chosen, all)); err != nil {
		return err
	}
	recent := slices.DeleteFunc(slices.Clone(all), func(store *content.Store) bool {
		return c[[2]*content.Store{chosen, store}] >= 0 || !continues(chosen.Lineage, store.Lineage.End)
	})
	if err := replayPooled(ctx, recent, o); err != nil {
		return err
	}
	if err := checkIndexes(chosen, recent); err != nil {
		return err
	}
	s.Replicas[len(s.Replicas)-len(all)+i].Messages = chosen.Messages()
	s.Warnings = append(s.Warnings, divergences...)
	s.Stores = slices.DeleteFunc(s.Stores, func(store *content.Store) bool {
		rejected := store != chosen && slices.Contains(all, store)
		if rejected {
			store.Close()
		}
		return rejected
	})
	return nil
}

// checkRelated returns an error if a store with messages would be left out without proof that it is a replica of chosen.
func checkRelated(chosen *content.Store, all []*content.Store) error {
	for _, store := range all {
		if store != chosen && store.Messages() > 0 && store.Lineage.Relation(chosen.Lineage) != content.Same {
			return fmt.Errorf("%s has %d messages, and no log file in common with %s. If it belongs to another cluster, import each cluster separately. "+
				"If it is an outdated replica, leave it out, and name only its BROKERNAME/scheduler directory", store.Dir, store.Messages(), chosen.Dir)
		}
	}
	return nil
}

// checkReadable returns an error if damage hides records that follow the end of chosen, unless a majority of the
// replicas has no such damage. The hidden records may be confirmed messages.
func checkReadable(chosen *content.Store, all []*content.Store) error {
	logs := chosen.Lineage.Logs
	hides := func(d content.Damage) bool {
		var start int64
		_, err := fmt.Sscanf(filepath.Base(d.File), "%x.log", &start)
		return err == nil && (start+d.To > chosen.Lineage.End || d.To == 0 && start >= logs[len(logs)-1].Start)
	}
	var hidden []*content.Damage
	for _, store := range all {
		if i := slices.IndexFunc(store.Damage, hides); i >= 0 && store != chosen {
			hidden = append(hidden, &store.Damage[i])
		}
	}
	if 2*len(hidden) < len(all) {
		return nil
	}
	return fmt.Errorf("%w\nThis damaged replica may be the newest one. Name all replicas, or leave it out to import without it", hidden[0])
}

// continues reports whether a log has every record from a position on.
func continues(l *content.Lineage, position int64) bool {
	from := l.End
	for _, file := range slices.Backward(l.Logs) {
		if file.End == from {
			from = file.Start
		}
	}
	return from <= position
}

// replayPooled brings the replicas to one position, by reading each index with the log files of all.
func replayPooled(ctx context.Context, replicas []*content.Store, o Options) error {
	pool := leveldb.NewPool(replicas)
	for _, store := range replicas {
		if !pool.Adds(store) {
			continue
		}
		again, err := pool.Open(ctx, store.Dir)
		if err != nil {
			return err
		}
		store.Close()
		*store = *again
		if err := store.Verify(ctx, o.Skipped, o.Doubtful); err != nil {
			return err
		}
	}
	return nil
}

// checkIndexes returns an error if intact replicas have the same log and different contents. A slave's index can
// lack records and keep deleted queues, subscriptions or XA branches, and no file names the master.
func checkIndexes(chosen *content.Store, all []*content.Store) error {
	var revived []content.Target
	for _, store := range all {
		revived = append(revived, store.Revived...)
	}
	want := contents(chosen, revived)
	for _, store := range all {
		if store.Lineage.End != chosen.Lineage.End || len(store.Damage) > 0 {
			continue
		}
		got := contents(store, revived)
		if places := slices.Concat(differing(got, want), differing(want, got)); len(places) > 0 {
			return fmt.Errorf("%s and %s have the same log, but their indexes disagree, for example about %s.\n%s\n%s\n%s",
				chosen.Dir, store.Dir, slices.Min(places), onlyIn(chosen, store), onlyIn(store, chosen), nameTheMaster)
		}
	}
	return nil
}

// differing names the places of a that are missing or different in b.
func differing(a, b map[any][]int64) (names []string) {
	for place, positions := range a {
		if other, found := b[place]; !found || !slices.Equal(positions, other) {
			names = append(names, fmt.Sprint(place))
		}
	}
	return names
}

// contents returns the sorted positions of the messages in each backlog and XA branch, without the backlogs in except.
func contents(s *content.Store, except []content.Target) map[any][]int64 {
	places := map[any][]int64{}
	for _, b := range s.Backlogs {
		if slices.Contains(except, b.Target) {
			continue
		}
		positions := make([]int64, len(b.Messages))
		for i, r := range b.Messages {
			positions[i] = r.Position
		}
		slices.Sort(positions)
		places[b.Target] = positions
	}
	for _, b := range s.Branches {
		for _, op := range slices.Concat(b.Sends, b.Acks) {
			places[b.String()] = append(places[b.String()], op.Message.Position)
		}
	}
	return places
}

func describe(store, chosen *content.Store, divergence int64) string {
	var text string
	switch behind := chosen.Lineage.End - store.Lineage.End; {
	case store == chosen:
		text = "newest, chosen"
	case divergence >= 0:
		text = fmt.Sprintf("diverges at position %d", divergence)
	case store.Lineage.Relation(chosen.Lineage) == content.Unknown && behind > 0:
		text = fmt.Sprintf("%d bytes behind, no common messages to compare", behind)
	case behind > 0:
		text = fmt.Sprintf("%d bytes behind", behind)
	default:
		text = "same position"
	}
	if len(store.Damage) > 0 {
		text += ", damaged: " + store.Damage[0].Error()
	}
	return text
}

// maxListed limits the number of messages that onlyIn lists.
const maxListed = 20

// onlyIn describes the messages that are pending in a and not in b.
func onlyIn(a, b *content.Store) string {
	others := map[content.Key]bool{}
	eachMessage(b, func(k content.Key, _ content.Target, _ string) { others[k] = true })
	var lines []string
	n := 0
	eachMessage(a, func(k content.Key, t content.Target, id string) {
		if others[k] {
			return
		}
		if n++; n <= maxListed {
			lines = append(lines, fmt.Sprintf("\n  %s in %s", id, t))
		}
	})
	if n > maxListed {
		lines = append(lines, fmt.Sprintf("\n  and %d more", n-maxListed))
	}
	return fmt.Sprintf("Messages that are pending only in %s: %d%s", a.Dir, n, strings.Join(lines, ""))
}

func eachMessage(s *content.Store, f func(key content.Key, t content.Target, id string)) {
	for _, b := range s.Backlogs {
		for _, ref := range b.Messages {
			if m, err := s.Read(ref); err == nil { // Store.Verify has already read the message successfully
				f(content.KeyOf(b.Target, m), b.Target, m.MessageID.String())
			}
		}
	}
}
