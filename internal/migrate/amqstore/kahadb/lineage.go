package kahadb

import (
	"hash/crc32"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// lineage returns the fingerprint of the journal, which consists of the first message of each file.
// It omits compacted acknowledgements, because their files have no fixed position in the journal.
func (j *journal) lineage() (*content.Lineage, error) {
	l := &content.Lineage{}
	for _, s := range j.segments {
		if s.source != 0 || s.from == s.to {
			continue
		}
		start := int64(locate(s.file, 0))
		if n := len(l.Logs); n == 0 || l.Logs[n-1].Start != start {
			l.Logs = append(l.Logs, content.Log{Start: start})
		}
		log := &l.Logs[len(l.Logs)-1]
		log.End = int64(locate(s.file, s.to))
		l.End = max(l.End, log.End)
		f, err := j.files.Get(j.path(s.file))
		if err != nil {
			return nil, err
		}
		for r := range records(f, s) {
			if log.First != 0 {
				break
			}
			if r.command == cmdAdd || r.command == cmdAddJob {
				log.First = uint64(r.at.offset())<<32 | uint64(crc32.ChecksumIEEE(r.data))
			}
		}
		if err := f.Err(); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// addJournal adds a journal to the store, as the next Ref.Part.
func (o *opener) addJournal(j *journal) error {
	l, err := j.lineage()
	o.reader.journals, o.Journals = append(o.reader.journals, j), append(o.Journals, l)
	return err
}
