package message

// A HeaderScanner decodes a series of headers with few allocations, for a caller that examines each
// message and keeps few of them. The zero value is ready to use.
type HeaderScanner struct {
	message    Message
	properties []Property
}

// Decode is like DecodeHeader, but the message is valid only until the next call. Its strings share
// one copy of b, so each of them keeps the whole header in memory.
func (s *HeaderScanner) Decode(b []byte) (*Message, error) {
	s.message = Message{}
	d := decoder{B: b, whole: string(b), spare: s.properties}
	if err := d.header(&s.message); err != nil {
		return nil, err
	}
	if cap(s.message.Properties) > cap(s.properties) {
		s.properties = s.message.Properties
	}
	return &s.message, nil
}
