package amqp

// Begins reports whether first, the first bytes from a client, start an AMQP protocol header.
// certain is false if more bytes are needed to decide.
func Begins(first []byte) (isAMQP, certain bool) {
	const begin = "AMQP"
	b := string(first[:min(len(first), len(begin))])
	return b == begin, len(b) == len(begin) || b != begin[:len(b)]
}
