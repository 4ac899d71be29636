package message

import (
	"fmt"
	"testing"
)

func TestOriginAfterMoves(t *testing.T) {
	queue := func(name string) Holder { return Holder{Destination: Destination{Kind: Queue, Name: name}} }
	q, a, b := queue("q|1"), queue("a"), queue("b")
	topic := Destination{Kind: Topic, Name: "t"}
	east, west := Holder{topic, "east"}, Holder{topic, "west"}
	for name, c := range map[string]struct {
		path [][]Holder // the targets of each move; the test follows the last one
		same bool
	}{
		"another queue":              {[][]Holder{{q}, {a}, {b}}, true},
		"second copy":                {[][]Holder{{q}, {a, b}, {q}}, false},
		"fan-out with the first":     {[][]Holder{{q}, {a}, {b, q}}, true},
		"published":                  {[][]Holder{{q}, {east}}, false},
		"dead letter":                {[][]Holder{{east}, {a}}, false},
		"retried":                    {[][]Holder{{east}, {a}, {b}, {east}}, true},
		"another subscription":       {[][]Holder{{east}, {a}, {west}}, false},
		"published to several again": {[][]Holder{{east}, {a}, {west, east}}, false},
	} {
		at := c.path[0][0]
		m := &Message{ID: "ID:app|x:1:1:1", Destination: at.Destination}
		first := m.OriginIn(at.Destination)
		for i, to := range c.path[1:] {
			key := fmt.Sprint(CopyPrefix, "b:1:1:", i)
			next := m.WithIdentity(key)
			next.Destination = to[0].Destination
			stored, err := DecodeHeader(next.Succeeding(m, at, to...).AppendHeader(nil))
			if err != nil || stored.Key() != key {
				t.Fatalf("%s: stored as %+v, %v", name, stored, err)
			}
			m, at = stored, to[len(to)-1]
		}
		if got := m.OriginIn(at.Destination); got == first != c.same {
			t.Errorf("%s: the origin was %v and is %v", name, first, got)
		}
	}
}

func TestMergedTopicsHaveDifferentOrigins(t *testing.T) {
	all := Destination{Kind: Topic, Name: "all"}
	origin := func(topic string) Origin {
		m := (&Message{ID: "ID:app:1:1:1", Destination: Destination{Kind: Topic, Name: topic}}).With(BrokerPath, "[a]")
		if got := m.RoutedTo(all).OriginIn(all); got != m.OriginIn(all) {
			t.Errorf("a non-durable subscription has the origin %v, and a durable one %v", got, m.OriginIn(all))
		}
		return m.OriginIn(all)
	}
	if origin("x") == origin("y") {
		t.Error("the copies have one origin")
	}
}

// Any identity, also one that imitates a record, keeps its origin in a move.
func FuzzOrigin(f *testing.F) {
	q, a := Destination{Kind: Queue, Name: "q"}, Destination{Kind: Queue, Name: "a"}
	f.Add((&originRecord{Origin{"k", Destination{Kind: Topic, Name: "t"}, "r"}, shortDigest(q.String()), "s", "m"}).encode() + "key")
	f.Add(originPrefix + "||||||")
	f.Fuzz(func(t *testing.T, identity string) {
		old := &Message{ID: "ID:1", Identity: identity, Destination: q}
		if r, _ := old.originRecord(q); r.subscription+r.maker != "" && (r.Destination == q || r.Destination == a) {
			return // such a copy has another origin in its first queue
		}
		m := old.WithIdentity("new").Succeeding(old, Holder{Destination: q}, Holder{Destination: a})
		if got, want := m.OriginIn(a), old.OriginIn(q); got != want || m.Key() != "new" {
			t.Errorf("the origin is %v, want %v", got, want)
		}
	})
}
