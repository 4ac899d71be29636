package content

// A Lineage identifies the log of a LevelDB store. Replicas share their log files byte for byte, but no
// file names the cluster.
type Lineage struct {
	End  int64 `json:"end"` // position after the last complete unit
	Logs []Log `json:"logs"`
}

// A Log describes one log file.
type Log struct {
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	First uint64 `json:"first"` // offset and checksum of the first message; 0 if there is none
}

// A Relation says whether two logs come from the same cluster.
type Relation int

// The relations.
const (
	Unknown Relation = iota // the logs have no message position in common
	Same
	Different
)

// Relation compares two logs.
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
