package message

import (
	"fmt"
	"testing"
)

func TestHistory(t *testing.T) {
	queue := func(i int) Destination { return Destination{Queue, fmt.Sprint("q", i)} }
	key := func(i int) string { return fmt.Sprint("ID:a broker:1:1:", i) }
	m := &Message{ID: key(0), Destination: queue(0)}
	for i := range 100 {
		var err error
		if m, err = DecodeHeader(m.WithIdentity(key(i+1)).Succeeding(m, queue(i%50)).AppendHeader(nil)); err != nil {
			t.Fatal(err)
		}
	}
	if m.ID != key(0) || m.Key() != key(100) {
		t.Errorf("the id is %q and the key is %q", m.ID, m.Key())
	}
	for i, want := range map[int]string{0: key(0), 1: key(1), 49: "", 50: ""} {
		if got := m.FormerKey(queue(i)); got != want {
			t.Errorf("the former key in %v is %q, want %q", queue(i), got, want)
		}
	}
	if got := m.WithIdentity(key(101)).FormerKey(queue(0)); got != "" {
		t.Errorf("a copy has the former key %q", got)
	}
}
