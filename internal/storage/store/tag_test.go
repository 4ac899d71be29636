package store

import (
	"slices"
	"testing"
)

func observe(s *Store) *[]Observation {
	seen := new([]Observation)
	s.SetObserver(func(o Observation) {
		o.Tags, o.Outcomes = slices.Clone(o.Tags), slices.Clone(o.Outcomes)
		*seen = append(*seen, o)
	})
	return seen
}

func TestTagIsObservedWithItsBatch(t *testing.T) {
	tags := []Tag{{Owner: 1, Number: 1}, {Owner: MaxTagOwner, Number: 1<<64 - 1}}
	for name, size := range map[string]int{"one entry": 10, "staged": PartSize} {
		t.Run(name, func(t *testing.T) {
			s, _ := openAtLatestLevel(t, Options{})
			seen := observe(s)
			enqueue := func() *Batch {
				b := new(Batch)
				for range 3 {
					b.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: []byte("h"), Body: make([]byte, size)})
				}
				return b
			}
			b := enqueue()
			b.Tag(tags[0])
			b.Tag(tags[1])
			do(t, s, b)
			do(t, s, enqueue())
			if len(*seen) != 1 {
				t.Fatalf("%d observations, want 1", len(*seen))
			}
			o := (*seen)[0]
			if !slices.Equal(o.Tags, tags) || o.TermRecord || len(o.Outcomes) < 5 || slices.ContainsFunc(o.Outcomes, func(o Outcome) bool { return o.Code != Done }) {
				t.Fatalf("observed %+v", o)
			}
		})
	}
}

func TestTagChangesNoDigest(t *testing.T) {
	digest := func(tagged bool) [32]byte {
		s, _ := openAtLatestLevel(t, Options{})
		var b Batch
		if b.Enqueue(Enqueue{Targets: []Target{{1, 0}}, Header: []byte("h"), Body: []byte("b")}); tagged {
			b.Tag(Tag{Owner: 1, Number: 1}) // the queue and the sequence number of the message
		}
		do(t, s, &b)
		_, sum, err := s.Digest()
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	if digest(true) != digest(false) {
		t.Fatal("a tag has changed the digest")
	}
}

func TestTermRecordIsObserved(t *testing.T) {
	s, _ := openAtLatestLevel(t, Options{})
	seen := observe(s)
	var b Batch
	b.BeginTerm(7, 1, 1)
	do(t, s, &b)
	if len(*seen) != 1 || !(*seen)[0].TermRecord || len((*seen)[0].Tags) > 0 {
		t.Fatalf("observed %+v", *seen)
	}
}
