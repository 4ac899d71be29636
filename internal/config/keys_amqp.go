package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// amqpKeys are the options of AMQP connectors.
var amqpKeys = []Key{
	{Name: "connector.producerCredit", XML: []string{pathOption + "transport.producerCredit", pathOption + "wireFormat.producerCredit"},
		Type: "number", Default: "1000", set: integer(func(t *target) *int { return &t.conn.ProducerCredit }, 1, math.MaxInt32),
		Doc: "Number of unconfirmed messages that an AMQP producer may send. Large messages get less credit, about 1 MiB in total."},
	{Name: "connector.transformer", XML: []string{pathOption + "transport.transformer", pathOption + "wireFormat.transformer"},
		Type: "`jms`, `native` or `raw`", Default: "jms", set: setTransformer,
		Doc: "How consumers of other protocols receive an AMQP message: as text, a map or values (`jms`), as bytes with headers (`native`), or as bytes only (`raw`)."},
	{Name: "connector.allowNonSaslConnections", XML: []string{pathOption + "wireFormat.allowNonSaslConnections", pathOption + "transport.allowNonSaslConnections"},
		Type: "true or false", Default: "false", set: boolean(func(t *target) *bool { return &t.conn.WithoutSASL }),
		Doc: "Whether AMQP clients may connect without a SASL exchange, and therefore without a password."},
	{Name: "connector.idleTimeout", XML: []string{pathOption + "wireFormat.idleTimeout", pathOption + "transport.idleTimeout"},
		Type: "duration", Default: "30s", set: duration(func(t *target) *time.Duration { return &t.conn.IdleTimeout }, 0, 24*time.Hour),
		Doc: "A silent AMQP client is disconnected after twice this time, which is the longest that ActiveMQ waits. 0 disables the timeout."},
	{Name: "connector.maxAmqpFrameSize", XML: []string{pathOption + "wireFormat.maxAmqpFrameSize", pathOption + "transport.maxAmqpFrameSize"},
		Type: "size", Default: "1 mb", set: size(func(t *target) *int64 { return &t.conn.MaxAMQPFrame }, 512, gib),
		Doc: "Maximum size of an AMQP frame. A client splits a larger message into several frames. `wireFormat.maxFrameSize` limits the size of the message."},
}

// setTransformer accepts ActiveMQ's transformer names. ActiveMQ treats an unknown name as native;
// here it is an error.
func setTransformer(t *target, s string) (string, error) {
	name := strings.ToLower(strings.TrimSpace(s))
	if !slices.Contains([]string{"jms", "native", "raw"}, name) {
		return "", fmt.Errorf("%q is not a transformer: expected jms, native or raw", clip(s))
	}
	t.conn.Transformer = name
	return "", nil
}
