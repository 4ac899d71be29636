package stomp

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/message"
)

// An object is a JSON object.
type object = map[string]any

// advisoryClasses are ActiveMQ's class names for the destination kinds.
var advisoryClasses = [...]string{
	message.Queue: "ActiveMQQueue", message.Topic: "ActiveMQTopic",
	message.TempQueue: "ActiveMQTempQueue", message.TempTopic: "ActiveMQTempTopic",
}

// isAdvisory reports whether m is an advisory message with all its data in properties. ActiveMQ
// sends such a message to STOMP clients with a JSON body, which monitoring tools read.
func isAdvisory(m *message.Message) bool {
	return m.Type == "Advisory" && len(m.Body) == 0 && strings.HasPrefix(m.Destination.Name, "ActiveMQ.Advisory.")
}

// advisoryBody returns the JSON body of an advisory: the ActiveMQ command for the event, with the
// fields that this broker has. It returns nil for advisories about messages.
func advisoryBody(m *message.Message) []byte {
	adv := advisory{m}
	var o object
	switch event := adv.text("event"); event {
	case "ConnectionStarted":
		client := adv.text("clientId")
		if client == "" {
			client = adv.text("connectionId")
		}
		o = object{"ConnectionInfo": object{
			"connectionId": object{"value": adv.text("connectionId")}, "clientId": client,
			"clientIp": "tcp://" + adv.text("remoteAddress"), "userName": adv.text("userName"),
		}}
	case "ConnectionStopped":
		o = object{"RemoveInfo": object{"objectId": object{"@class": "ConnectionId", "value": adv.text("connectionId")}}}
	case "DestinationAdded", "DestinationRemoved":
		operation := 0
		if event == "DestinationRemoved" {
			operation = 1
		}
		o = object{"DestinationInfo": object{"destination": adv.destination(), "operationType": operation}}
	case "ConsumerAdded":
		o = object{"ConsumerInfo": adv.consumer()}
	case "ProducerAdded":
		o = object{"ProducerInfo": object{"producerId": adv.id("producerId", ""), "destination": adv.destination()}}
	case "ConsumerRemoved":
		o = object{"RemoveInfo": object{"objectId": adv.id("consumerId", "ConsumerId")}}
	case "ProducerRemoved":
		o = object{"RemoveInfo": object{"objectId": adv.id("producerId", "ProducerId")}}
	default:
		return nil
	}
	b, err := json.Marshal(o)
	if err != nil {
		return nil // unreachable: all values can be marshalled
	}
	return b
}

// An advisory reads the event data of an advisory message.
type advisory struct{ m *message.Message }

func (a advisory) text(name string) string {
	v, _ := a.m.Property(name)
	s, _ := v.(string)
	return s
}

func (a advisory) destination() object {
	d, err := message.ParseDestination(a.text("orignalDestination"))
	if err != nil {
		return object{}
	}
	return object{"@class": advisoryClasses[d.Kind], "string": d.Name}
}

// id returns the JSON form of a consumer or producer ID. The last part of the ID is its number.
func (a advisory) id(property, class string) object {
	id := a.text(property)
	n, _ := strconv.Atoi(id[strings.LastIndexByte(id, ':')+1:])
	o := object{"connectionId": a.text("connectionId"), "sessionId": -1, "value": n}
	if class != "" {
		o["@class"] = class
	}
	return o
}

// consumer returns the JSON form of a subscription. If the event is still attached to the message,
// the result includes fields that the properties lack.
func (a advisory) consumer() object {
	o := object{"consumerId": a.id("consumerId", ""), "destination": a.destination()}
	for _, name := range []string{"selector", "subscriptionName"} {
		if v := a.text(name); v != "" {
			o[name] = v
		}
	}
	if e, ok := a.m.Attached.(*broker.Event); ok && e.Consumer != nil {
		spec := e.Consumer.Spec()
		o["prefetchSize"], o["browser"], o["exclusive"] = spec.Prefetch, spec.Browser, spec.Exclusive
		o["noLocal"], o["retroactive"], o["priority"] = spec.NoLocal, spec.Retroactive, spec.Priority
	}
	return o
}
