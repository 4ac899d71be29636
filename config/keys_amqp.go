package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// amqpKeys are for connectors of AMQP.
var amqpKeys = []Key{
	{Name: "connector.producerCredit", XML: []string{pathOption + "transport.producerCredit", pathOption + "wireFormat.producerCredit"},
		Type: "number", Default: "1000", Since: version02, set: integer(func(t *target) *int { return &t.conn.ProducerCredit }, 1, math.MaxInt32),
		Doc: "Messages that an AMQP producer may send before the first of them is confirmed. Large ones are fewer: about 1 MiB together."},
	{Name: "connector.transformer", XML: []string{pathOption + "transport.transformer", pathOption + "wireFormat.transformer"},
		Type: "`jms`, `native` or `raw`", Default: "jms", Since: version02, set: setTransformer,
		Doc: "What clients of other protocols get of an AMQP message: its text, map or values (`jms`), its bytes with the headers (`native`), or its bytes alone (`raw`)."},
	{Name: "connector.allowNonSaslConnections", XML: []string{pathOption + "wireFormat.allowNonSaslConnections", pathOption + "transport.allowNonSaslConnections"},
		Type: "true or false", Default: "false", Since: version02, set: boolean(func(t *target) *bool { return &t.conn.WithoutSASL }),
		Doc: "Whether AMQP clients may connect without a SASL exchange, and so without a password."},
	{Name: "connector.idleTimeout", XML: []string{pathOption + "wireFormat.idleTimeout", pathOption + "transport.idleTimeout"},
		Type: "duration", Default: "30s", Since: version02, set: duration(func(t *target) *time.Duration { return &t.conn.IdleTimeout }, 0, 24*time.Hour),
		Doc: "How long an AMQP client may be silent. 0: for ever."},
	{Name: "connector.maxAmqpFrameSize", XML: []string{pathOption + "wireFormat.maxAmqpFrameSize", pathOption + "transport.maxAmqpFrameSize"},
		Type: "size", Default: "1 mb", Since: version02, set: size(func(t *target) *int64 { return &t.conn.MaxAMQPFrame }, 512, gib),
		Doc: "Largest frame of AMQP. A client sends a longer message in several; `wireFormat.maxFrameSize` bounds the message."},
}

// setTransformer takes one of ActiveMQ's names. It has the same as native for a name that it does not know.
func setTransformer(t *target, s string) (string, error) {
	name := strings.ToLower(strings.TrimSpace(s))
	if !slices.Contains([]string{"jms", "native", "raw"}, name) {
		return "", fmt.Errorf("%q is no transformer: want jms, native or raw", clip(s))
	}
	t.conn.Transformer = name
	return "", nil
}
