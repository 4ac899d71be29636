package amqp

// Begins reports whether a client that sends these bytes first speaks AMQP. sure is false
// while they are too few to tell.
func Begins(first []byte) (speaks, sure bool) {
	const begin = "AMQP"
	b := string(first[:min(len(first), len(begin))])
	return b == begin, len(b) == len(begin) || b != begin[:len(b)]
}
