// Package reached names the parts of a message header that record which topics the message has reached.
package reached

// Known is the bit of message.Blank that marks a header with a record. No protocol sets it. Release 0.3 ignores
// its encoding and never writes it, so a Property that a sender has stored there is no record.
const Known = 1 << 7

// Property has the comma-separated topics. It is omitted if they are those of the message's destination.
const Property = "quorate-reached-topics"
