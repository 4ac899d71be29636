package model

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// SetHeader sets a JMS header field of a new message, or a property if name is not a header field.
// A time to live is relative to the message's Timestamp. The value must be a string, a number or a
// boolean.
func SetHeader(m *message.Message, name string, value any) error {
	if isField, err := SetField(m, name, value); isField {
		return err
	}
	switch value.(type) {
	case nil, bool, string, int32, int64, float64:
		m.Properties = append(m.Properties, message.Property{Name: name, Value: value})
		return nil
	}
	return fmt.Errorf("%w: property %s must be a string, a number or a boolean", ErrBad, name)
}

// SetField is SetHeader for the header fields alone. It reports whether name is one.
func SetField(m *message.Message, name string, value any) (isField bool, err error) {
	text := ""
	if value != nil {
		text = strings.TrimSpace(fmt.Sprint(value))
	}
	switch err := setField(m, name, text); {
	case errors.Is(err, errProperty):
		return false, nil
	case err != nil:
		return true, fmt.Errorf("%w: %s=%q: %w", ErrBad, name, text, err)
	}
	return true, nil
}

var errProperty = errors.New("not a header field")

func setField(m *message.Message, name, text string) (err error) {
	switch name {
	case message.BrokerPath: // bridges would skip a new message with the path of a browsed one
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
			return errors.New("must be PERSISTENT or NON_PERSISTENT")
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
		if n > m.Timestamp && m.Expiration == 0 { // like ActiveMQ, ignore an expiration time in the past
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
		return 0, fmt.Errorf("must be an integer from %d to %d", lowest, highest)
	}
	return n, nil
}
