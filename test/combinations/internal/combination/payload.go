package combination

import "strings"

// unusualText has characters that the protocols encode differently, and one that MQTT forbids in its strings.
const unusualText = "é\U0001F600\x01"

// largeBody exceeds the usual frame sizes of AMQP clients and the read buffers of the broker.
const largeBody = 150 << 10

// padding returns the text that follows the name in the body of the producer's messages.
func padding(s Settings) string {
	switch s.get("payload") {
	case "large":
		return " " + strings.Repeat("x", largeBody)
	case "unusual":
		return " " + unusualText
	}
	return ""
}

// repairText works around a bug in ActiveMQ, whose STOMP connector delivers an emoji as two encoded
// surrogates.
func (r *run) repairText(broker int, body string) string {
	if _, isQuorate := r.brokers[broker].(*quorate); isQuorate {
		return body
	}
	return strings.ReplaceAll(body, "\xed\xa0\xbd\xed\xb8\x80", "\U0001F600")
}

// messageName returns the part of a body that identifies the message.
func messageName(body string) string {
	name, _, _ := strings.Cut(body, " ")
	return name
}
