package content

import "fmt"

// A Damage is a range of a file that cannot be read.
type Damage struct {
	File     string `json:"file"`
	From     int64  `json:"from"` // byte offsets; To is exclusive, and a To of 0 means the whole file
	To       int64  `json:"to"`
	Reason   string `json:"reason"`
	Messages int    `json:"messages"` // pending messages known to be in the range
}

func (d *Damage) Error() string {
	text := d.File
	if d.To > 0 {
		text += fmt.Sprintf(", bytes %d to %d", d.From, d.To)
	}
	text += ": " + d.Reason
	if d.Messages > 0 {
		text += fmt.Sprintf(" (unreadable pending messages: %d)", d.Messages)
	}
	return text
}

// Covers reports whether an offset of the file is in the range.
func (d *Damage) Covers(offset int64) bool { return d.To == 0 || d.From <= offset && offset < d.To }

// addUnreadable adds the range of an unreadable message to s.Damage. It merges ranges of the same
// file that have the same reason, so that a truncated file results in only one entry.
func (s *Store) addUnreadable(d *Damage) {
	for i := len(s.Damage) - 1; i >= 0; i-- {
		if old := &s.Damage[i]; old.File == d.File && (old.Covers(d.From) || old.Reason == d.Reason && old.Messages > 0) {
			if old.Messages++; old.To > 0 {
				old.From, old.To = min(old.From, d.From), max(old.To, d.To)
			}
			return
		}
	}
	s.Damage = append(s.Damage, Damage{File: d.File, From: d.From, To: d.To, Reason: d.Reason, Messages: 1})
}
