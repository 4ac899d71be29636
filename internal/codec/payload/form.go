package payload

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/budget"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload/jms"
	"github.com/quorate/quorate/internal/message"
)

// A Form is the form in which one kind of consumer receives messages. The zero Form is that of Portable.
type Form struct {
	// Name identifies Apply. Consumers with the same Name share the result for a message.
	Name string
	// Own, if not nil, reports whether the consumer reads the stored form. Such a message is not made
	// portable, and is never too large to convert.
	Own func(*message.Message) bool
	// Cost, if not nil, returns the bytes that Apply allocates, or 0 if the message does not need Apply.
	Cost  func(*message.Message) int
	Apply func(*message.Message) *message.Message
}

// A Reserver is a client connection. Reserve calls convert with a new hold, and returns that hold.
type Reserver interface {
	Reserve(convert func(*budget.Hold) error) (*budget.Hold, error)
}

// For converts a message for a connection. The caller releases the hold, which is nil for a small
// conversion, after writing the result.
func (f *Form) For(conn Reserver, m *message.Message) (*message.Message, *budget.Hold, error) {
	if c, err := f.convert(m, &meter{small: true}); err == nil {
		return c, nil, nil
	}
	var c *message.Message
	h, err := conn.Reserve(func(h *budget.Hold) (err error) {
		c, err = f.Convert(h, m)
		return err
	})
	return c, h, err
}

// Convert converts a message with the memory of an unused hold. Its only error is budget.ErrCanceled.
func (f *Form) Convert(h *budget.Hold, m *message.Message) (*message.Message, error) {
	if f.Cost != nil && m.Wire != nil && m.Wire.Compressed && (m.Format == message.Text || m.Format == message.Bytes) {
		// Most forms need only the inflated body, which all protocols can share.
		if c, err := new(Form).Convert(h, m); err != nil || f.Cost(c) == 0 {
			return c, err
		}
	}
	result, err := h.Share(string(m.AppendHeader([]byte(f.Name+"\x00"))), m.Body, func() (any, error) {
		memory := meter{hold: h}
		switch c, err := f.convert(m, &memory); {
		case errors.Is(err, budget.ErrCanceled):
			return nil, err
		case err != nil:
			return Unconverted(m, err), h.Resize(0)
		default:
			return c, h.Resize(min(memory.used, c.Size()+cap(c.Body)-len(c.Body)))
		}
	})
	c, _ := result.(*message.Message)
	return c, err
}

func (f *Form) convert(m *message.Message, memory *meter) (_ *message.Message, err error) {
	if memory.unlimited = f.Own != nil && f.Own(m); !memory.unlimited && (needsConversion(m) || jms.Postponed(m)) {
		if m, err = portable(m, -1, memory); err != nil {
			return nil, err
		}
	}
	if f.Cost == nil {
		return m, nil
	}
	cost := f.Cost(m)
	if cost == 0 {
		return m, nil
	}
	if err := memory.add(cost); err != nil {
		return nil, err
	}
	return f.Apply(m), nil
}

// TextCopies is the memory of a map as text, relative to its size. It allows for escapes and a growing buffer.
const TextCopies = 14

// DecodingCost returns the bytes for decoding a map or stream body and making copies of it. It is 0 for
// any other body.
func DecodingCost(m *message.Message, copies int) int {
	const valueBytes = 256
	if m.Format != message.Map && m.Format != message.Stream {
		return 0
	}
	return copies*len(m.Body) + valueBytes*min(1+len(m.Body)/2, wire.Default().Objects)
}

// A meter reserves the memory of one conversion, before each step.
type meter struct {
	small     bool         // the conversion stops with errNeedsHold beyond budget.Free
	unlimited bool         // the conversion may exceed Hold.Largest
	hold      *budget.Hold // nil if the caller has reserved the memory
	used      int
}

var errNeedsHold = errors.New("the conversion is not small")

func (m *meter) add(n int) error {
	switch m.used += n; {
	case m.small && m.used > budget.Free:
		return errNeedsHold
	case m.used > m.hold.Largest() && !m.unlimited:
		return fmt.Errorf("converting the body can take %d bytes, and broker.memory allows %d", m.used, m.hold.Largest())
	case m.hold == nil:
		return nil
	}
	return m.hold.Resize(m.used)
}
