// Package mapping turns messages of AMQP into the broker's and back, as ActiveMQ's transformers do
// [ActiveMQ transport.transformer].
//
// A message from an AMQP client gets the fields, properties and the body that a JMS client expects. What has no
// place there becomes a property whose name begins with JMS_AMQP_, of which the AMQP message can be made again.
//
// Between two AMQP clients a message keeps its bytes, types and widths of numbers included. For that, message.Native
// has what stood around the body:
//
//	header | delivery annotations | message annotations … data "abc" footer
//	  made anew      dropped      |<------ Before ------>|Body|<-- After -->|
//
// A body that JMS has in another form, such as a map, is kept twice if it is small. A larger one is encoded again on
// delivery, provided that this gives the sender's bytes. In all other cases, and if the sections around the body are large, the
// stored body is the whole AMQP message, and package jms builds the JMS body for readers of other protocols.
//
// The properties that the broker adds on the way, such as the cause of a dead letter, are appended to the application
// properties. The other values keep their bytes.
package mapping
