package master

import (
	"github.com/quorate/quorate/internal/broker/trace"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/message"
)

// A Filter selects messages by their content, in whichever state they are. A message must match all fields
// that are not empty.
type Filter struct {
	ID            string // the JMSMessageID
	CorrelationID string
	Selector      string // a JMS selector
	Text          string // a part of the body
}

// Check returns an error if the selector is invalid.
func (f *Filter) Check(op string) error {
	_, err := parseSelector(op, f.Selector)
	return err
}

// hasIDs reports whether the filter names an id or a correlation id.
func (f *Filter) hasIDs() bool { return f.ID != "" || f.CorrelationID != "" }

// matchesIDs reports whether m has the id and the correlation id of the filter.
func (f *Filter) matchesIDs(m *message.Message) bool {
	return (f.ID == "" || trace.HasID(m, f.ID)) && (f.CorrelationID == "" || m.CorrelationID == f.CorrelationID)
}

// matchesText reports whether m has the text of the filter. m must have its body.
func (f *Filter) matchesText(m *message.Message) bool {
	return f.Text == "" || payload.Contains(m, f.Text)
}

// headerText returns bytes that the encoded header of each matching message contains, or nil.
func (f *Filter) headerText() []byte {
	if f.ID == "" {
		return nil
	}
	return []byte(f.ID)
}
