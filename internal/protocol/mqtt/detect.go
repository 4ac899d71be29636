package mqtt

import "bytes"

// Begins reports whether first, the first bytes of a connection, start an MQTT CONNECT packet: the
// packet type, a length of at most four bytes, and the protocol name. certain is false if more
// bytes are needed to decide.
func Begins(first []byte) (match, certain bool) {
	if len(first) == 0 {
		return false, false
	}
	if first[0] != 0x10 {
		return false, true
	}
	rest := first[1:]
	for i := range 4 {
		if i == len(rest) {
			return false, false
		}
		if rest[i] < 0x80 {
			return matchProtocolName(rest[i+1:])
		}
	}
	return false, true
}

func matchProtocolName(b []byte) (match, certain bool) {
	certain = true
	for _, name := range []string{"\x00\x04MQTT", "\x00\x06MQIsdp"} {
		if bytes.HasPrefix(b, []byte(name)) {
			return true, true
		}
		certain = certain && !bytes.HasPrefix([]byte(name), b)
	}
	return false, certain
}
