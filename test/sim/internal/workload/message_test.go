package workload

import (
	"math/rand/v2"
	"testing"
)

// A body that differs from the sent one must not be taken for its message.
func TestKeyOf(t *testing.T) {
	w := &Workload{Config: Config{Rand: rand.New(rand.NewPCG(1, 1))}}
	m := w.newMessage("p", true)
	m.size = 10
	flipped := m.body()
	flipped[7] ^= 1
	if got := w.keyOf(m.body()); got != m.Key {
		t.Errorf("the body has the key %v, want %v", got, m.Key)
	}
	for _, body := range [][]byte{m.body()[:5], flipped, []byte("2 "), []byte("0 "), nil} {
		if got := w.keyOf(body); got.Producer == m.Key.Producer {
			t.Errorf("%q has the key %v", body, got)
		}
	}
}
