package workload

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// A message is one message of a producer. Its key consists of its stream, whose messages keep their
// order, and its number within the round.
type message struct {
	checker.Message
	size int // bytes of the body after the number
}

// newMessage returns a message of a random size.
func (w *Workload) newMessage(stream string, persistent bool) *message {
	m := &message{size: w.Rand.IntN(1 << w.Rand.IntN(13))}
	if w.chance(300) {
		m.size = 70 << 10
	}
	w.messages = append(w.messages, m)
	m.Key = checker.Key{Producer: stream, Seq: len(w.messages)}
	m.Volatile, m.Optional = !persistent, !persistent && w.Crashes && !w.SameMaster
	return m
}

// body returns the bytes that the producer sends. They identify the message.
func (m *message) body() []byte {
	b := fmt.Appendf(make([]byte, 0, m.size+12), "%d ", m.Key.Seq)
	r := rand.NewPCG(uint64(m.Key.Seq), 0)
	for range m.size {
		b = append(b, byte(r.Uint64()))
	}
	return b
}

// keyOf returns the key of a received body. A changed body gets a key that was never sent.
func (w *Workload) keyOf(body []byte) checker.Key {
	number, _, _ := bytes.Cut(body, []byte(" "))
	n, err := strconv.Atoi(string(number))
	if sent := err == nil && n >= 1 && n <= len(w.messages); sent && bytes.Equal(body, w.messages[n-1].body()) {
		return w.messages[n-1].Key
	}
	return checker.Key{Producer: fmt.Sprintf("%.20q (%d bytes)", body, len(body))}
}
