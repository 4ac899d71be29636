package stomp

import "strings"

// Bool parses a boolean header in the spellings of common client languages. Any other value is
// invalid, because a message that is non-persistent by mistake could be lost. JMSDeliveryMode is a
// name or a number [JMS 1.1 §3.4.2], and is true for a persistent message.
func (h Header) Bool() (value, valid bool) {
	v := strings.ToLower(strings.TrimSpace(h.Value))
	if h.Name == "JMSDeliveryMode" {
		value = v == "persistent" || v == "2"
		return value, value || v == "non_persistent" || v == "1"
	}
	value = v == "true" || v == "yes" || v == "1"
	return value, value || v == "false" || v == "no" || v == "0" || v == ""
}

// Flag reports whether an option of a subscription is on. It ignores case, except for noLocal:
// stored durable subscriptions have read "True" as false, and another value would replace them.
func (h Header) Flag() bool {
	v := strings.TrimSpace(h.Value)
	return v == "true" || h.Name != "noLocal" && strings.EqualFold(v, "true")
}

// IsDeliveryMode reports whether the header says if a message is persistent.
func (h Header) IsDeliveryMode() bool { return h.Name == "persistent" || h.Name == "JMSDeliveryMode" }
