// Package mapping converts AMQP messages to broker messages and back, as ActiveMQ's transformers do
// [ActiveMQ transport.transformer].
//
// A message from an AMQP client is given the header fields, properties and body that a JMS client
// expects. Values without a JMS equivalent become properties with the prefix JMS_AMQP_, from which
// the AMQP message can be rebuilt.
//
// Between two AMQP clients, a message keeps its exact encoding, including the types and widths of
// numbers. For this purpose, message.Native stores the bytes around the body:
//
//	header | delivery annotations | message annotations … data "abc" footer
//	   rebuilt       dropped      |<------ Before ------>|Body|<-- After -->|
//
// If JMS encodes the body differently, as with a map, a small body is stored in both encodings. A
// body of up to 4 MiB is re-encoded on delivery, provided that this reproduces the sender's bytes. In all
// other cases, and if the sections around the body are large, the whole AMQP message is stored as
// the body. Package jms then builds the JMS body for consumers of other protocols.
//
// Properties that the broker adds, such as the failure cause of a dead-lettered message, are
// appended to the application properties. The annotation x-opt-jms-reply-to is added if Qpid JMS
// needs it. All other values keep their encoding.
package mapping
