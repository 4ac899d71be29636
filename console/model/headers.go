package model

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/message"
)

// SetHeader sets what a name stands for in a message that is being written: a field of its header, else a
// property. A time to live counts from the message's Timestamp. The value is text, a number or a truth value.
func SetHeader(m *message.Message, name string, value any) error {
	text := strings.TrimSpace(fmt.Sprint(value))
	err := setField(m, name, text)
	switch {
	case errors.Is(err, errProperty):
		switch value.(type) {
		case nil, bool, string, int32, int64, float64:
		default:
			return fmt.Errorf("%w: the property %s: want text, a number or a truth value", ErrBad, name)
		}
		m.Properties = append(m.Properties, message.Property{Name: name, Value: value})
	case err != nil:
		return fmt.Errorf("%w: %s=%q: %w", ErrBad, name, text, err)
	}
	return nil
}

var errProperty = errors.New("it is no field of the header")

func setField(m *message.Message, name, text string) (err error) {
	switch name {
	case "JMSCorrelationID":
		m.CorrelationID = text
	case "JMSType":
		m.Type = text
	case "JMSXGroupID":
		m.GroupID = text
	case "JMSXGroupSeq":
		n, err := parseInRange(text, -1<<31, 1<<31-1)
		m.GroupSeq = int32(n)
		return err
	case "JMSReplyTo":
		if text != "" {
			m.ReplyTo, err = message.ParseDestination(text)
		}
	case "JMSDeliveryMode":
		switch strings.ToLower(strings.NewReplacer("-", "", "_", "", " ", "").Replace(text)) {
		case "":
		case "2", "persistent":
			m.Persistent = true
		case "1", "nonpersistent":
			m.Persistent = false
		default:
			return errors.New("want PERSISTENT or NON_PERSISTENT")
		}
	case "JMSPriority":
		n, err := parseInRange(text, 0, 9)
		m.Priority = uint8(n)
		return err
	case "JMSTimeToLive", "timeToLive":
		n, err := parseInRange(text, 0, 1<<53)
		if n > 0 {
			m.Expiration = m.Timestamp + n
		}
		return err
	case "JMSExpiration":
		n, err := parseInRange(text, 0, 1<<53)
		if n > m.Timestamp && m.Expiration == 0 { // in ActiveMQ one that has passed is none, too
			m.Expiration = n
		}
		return err
	default:
		return errProperty
	}
	return err
}

func parseInRange(text string, lowest, highest int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < lowest || n > highest {
		return 0, fmt.Errorf("want a number from %d to %d", lowest, highest)
	}
	return n, nil
}
