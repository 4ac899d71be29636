package payloads

import (
	"math/rand/v2"
	"strings"
)

// A generator makes the contents of the messages of one run.
type generator struct {
	*rand.Rand
	large int // how many large properties the current message may still have
}

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }

func (g *generator) sometimes() bool { return g.IntN(4) == 0 }

// bodySize returns sizes on both sides of the limits at which the broker changes how it stores a message.
func (g *generator) bodySize() int {
	if g.sometimes() {
		return pick(g, 255, 16<<10, 64<<10, 256<<10) + g.IntN(200) - 100
	}
	return g.IntN(30)
}

// valueSize returns the size of a name or a value, which is at most limit.
func (g *generator) valueSize(limit int) int {
	if g.large > 0 && g.IntN(12) == 0 {
		g.large--
		return min(pick(g, 255, 32<<10, 64<<10, 100<<10)+g.IntN(200)-100, limit)
	}
	return g.IntN(12)
}

func (g *generator) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(g.Uint32())
	}
	return b
}

var (
	printable = []string{"a", "Z", "7", " ", ":", `\`, `\n`, ",", "+", "#", "*", "/", "'", "ü", "€", "😀", "\uFEFF", "\uFFFD"}
	control   = []string{"\n", "\r", "\t", "\x01", "\x7f", "\u0085", "\uFFFE", "\U0010FFFF"}
	// invalid has Latin-1, GBK, a truncated character, and Java's forms of NUL and of surrogates.
	invalid = []string{"\xfc", "\xd6\xd0", "\xe2\x82", "\xff", "\xc0\x80", "\xed\xa0\xbd", "\xed\xa0\xbd\xed\xb8\x80"}
	nul     = []string{"\x00"}
)

// text returns at most n bytes that consist of printable characters and of pieces from the other alphabets.
func (g *generator) text(n int, others ...[]string) string {
	alphabet := pick(g, append(others, printable)...)
	var s strings.Builder
	for {
		piece := pick(g, pick(g, alphabet, printable)...)
		if s.Len()+len(piece) > n {
			return s.String()
		}
		s.WriteString(piece)
	}
}

func (g *generator) anyText(n int) string { return g.text(n, control, invalid, nul) }

// reserved lists property names that have a meaning in some protocol. None of them affects expiry,
// selectors, groups or delays.
var reserved = []string{
	"content-length", "content-type", "destination", "message-id", "subscription", "reply-to",
	"JMS_AMQP_NATIVE", "JMS_AMQP_MESSAGE_FORMAT", "JMS_AMQP_ORIGINAL_ENCODING", "JMS_AMQP_ContentType", "JMS_AMQP_ContentEncoding",
	"JMS_AMQP_MA_ü", "JMS_AMQP_MA_x-opt-a", "JMS_AMQP_FT_f", "JMS_AMQP_DA_", "ActiveMQ.MQTT.CorrelationData", "ActiveMQ.MQTT.User.",
}

// name returns a random property name: either a reserved name or a result of the function text.
func (g *generator) name(limit int, text func(int) string) string {
	if g.sometimes() {
		return pick(g, reserved...)
	}
	return text(g.valueSize(limit))
}
