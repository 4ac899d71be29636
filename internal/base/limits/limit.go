// Package limits lists the limit on every resource that clients can consume. docs/reference/limits.md is
// generated from Table.
//
// To add a limit, add a row to the file of its area and run
//
//	go test ./internal/base/limits/reference -update
//
// A row never repeats a figure. It takes the figure from a constant of this package (Value), from a
// constant of another package (Source), or from the default of a configuration key (Key).
package limits

// A Limit is one row of the table.
type Limit struct {
	Resource string // what is limited
	Scope    string // what the figure applies to: "connection", "broker", …
	Beyond   string // what happens beyond the limit, as one or two sentences
	Unit     Unit

	// Value is the figure, given as a constant of this package.
	Value int64
	// Source names the figure in another package. "broker.maxTemps" is a constant.
	// "codec/stomp.Default.Headers" is the value that the function Default assigns to the field
	// Headers. * matches any function.
	Source string
	// Key is the configuration key that changes the limit. Its default is the
	// figure unless Value or Source is set.
	Key string
}

// A Unit says how a figure is printed.
type Unit uint8

// The units.
const (
	Count Unit = iota
	Bytes
	Duration // nanoseconds
)

// An Area is a group of rows: one protocol, or one part of the broker.
type Area struct {
	Name   string
	Limits []Limit
}

// Table returns all limits in the order of the manual.
func Table() []Area {
	return []Area{
		{"Connections", connections},
		{"Broker", broker},
		{"Messages", messages},
		{"Selectors", selectors},
		{"OpenWire", openWire},
		{"STOMP", stomp},
		{"AMQP", amqp},
		{"MQTT", mqtt},
		{"Port 8161", http},
		{"Caches", caches},
		{"Log", logs},
	}
}
