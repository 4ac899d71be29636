package content

import "slices"

// A Lineage is a fingerprint of a store's log, computed from the log's contents. No store file
// contains the broker's name, so replicas and backups of one store can be recognized only by their
// identical log files.
type Lineage struct {
	End  int64 `json:"end"` // log position after the last complete write
	Logs []Log `json:"logs"`
	// Tail lists the last consecutive message records of the log.
	Tail []Mark `json:"tail,omitempty"`
}

// A Mark is the position and the checksum of a message record.
type Mark [2]int64

// maxTail limits the length of Lineage.Tail. A short tail is enough to detect divergence, because
// the log of a former master differs only in its last writes, which the master could not replicate.
const maxTail = 2048

// LastMarks returns the last maxTail elements of all, which are the marks that Lineage.Tail keeps.
func LastMarks(all []Mark) []Mark { return all[max(len(all)-maxTail, 0):] }

// Diverges reports whether this log has a message at a position where the tail of a longer log has
// a different record.
func (l *Lineage) Diverges(longer *Lineage) bool {
	return len(longer.Tail) > 0 && slices.ContainsFunc(l.Tail, func(m Mark) bool {
		return m[0] >= longer.Tail[0][0] && !slices.Contains(longer.Tail, m)
	})
}

// A Log describes one log file.
type Log struct {
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	First uint64 `json:"first"` // offset and checksum of the first message; 0 if there is none
}

// A Relation states whether two logs come from the same cluster.
type Relation int

// The results of Lineage.Relation.
const (
	Unknown Relation = iota // the logs have no message position in common
	Same
	Different
)

// Relation reports whether two logs come from the same cluster. It compares the first message of
// each log file.
func (l *Lineage) Relation(other *Lineage) Relation {
	r := Unknown
	for _, a := range l.Logs {
		for _, b := range other.Logs {
			switch {
			case a.First == 0 || b.First == 0:
			case a.Start == b.Start && a.First == b.First:
				return Same
			case a.Start < b.End && b.Start < a.End:
				r = Different
			}
		}
	}
	return r
}
