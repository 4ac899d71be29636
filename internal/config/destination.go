package config

import "github.com/quorate/quorate/internal/message"

// A Kind is one of ActiveMQ's kinds of destination, as the file spells it.
type Kind string

// The destination kinds.
const (
	Queue     Kind = "queue"
	Topic     Kind = "topic"
	TempQueue Kind = "tempQueue"
	TempTopic Kind = "tempTopic"
)

// messageKinds maps the kinds of the file to those of the broker. A default entry has no kind in either.
var messageKinds = map[Kind]message.Kind{Queue: message.Queue, Topic: message.Topic, TempQueue: message.TempQueue, TempTopic: message.TempTopic}

// kindOf is the inverse of messageKinds.
func kindOf(k message.Kind) Kind {
	for spelled, kind := range messageKinds {
		if kind == k {
			return spelled
		}
	}
	return ""
}

// A Destination is a destination name or pattern in the file.
type Destination struct {
	Kind Kind
	Name string
	Line int
}

// Destinations returns ds in the form that the broker uses.
func Destinations(ds []Destination) (out []message.Destination) {
	for _, d := range ds {
		out = append(out, message.Destination{Kind: messageKinds[d.Kind], Name: d.Name})
	}
	return out
}
