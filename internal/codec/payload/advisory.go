package payload

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// An Advisory reads the event that the properties of an advisory message describe.
type Advisory struct{ *message.Message }

// Text returns a string property, or "".
func (a Advisory) Text(name string) string {
	v, _ := a.Property(name)
	s, _ := v.(string)
	return s
}

var messageClasses = map[message.Format]string{message.Text: "Text", message.Bytes: "Bytes", message.Map: "Map", message.Stream: "Stream", message.Object: "Object"}

// JavaClass returns the simple name of ActiveMQ's class for a message.
func JavaClass(m *message.Message) string { return "ActiveMQ" + messageClasses[m.Format] + "Message" }

var destinationClasses = strings.NewReplacer("temp-", "Temp", "queue", "Queue", "topic", "Topic")

// DestinationClass returns the simple name of ActiveMQ's class for a destination.
func DestinationClass(d message.Destination) string {
	return "ActiveMQ" + destinationClasses.Replace(d.Kind.String())
}

// Class returns the Java class of the command that ActiveMQ attaches to the advisory, or "" if there
// is none. about is the message of the event, and may be nil.
func (a Advisory) Class(about *message.Message) string {
	if a.Type != "Advisory" {
		return ""
	}
	switch a.Text("event") {
	case "ConnectionStarted":
		return "ConnectionInfo"
	case "DestinationAdded", "DestinationRemoved":
		return "DestinationInfo"
	case "ConsumerAdded", "SlowConsumer":
		return "ConsumerInfo"
	case "ProducerAdded", "ProducerBlocked":
		return "ProducerInfo"
	case "ConnectionStopped", "ConsumerRemoved", "ProducerRemoved":
		return "RemoveInfo"
	case "BridgeStarted", "BridgeStopped":
		return "BrokerInfo"
	case "SubscriptionRemoved":
		return "RemoveSubscriptionInfo"
	case "MessageExpired", "MessageDead", "MessageDiscarded", "MessageDelivered", "MessageDispatched", "MessageConsumed":
		if about == nil {
			return "ActiveMQMessage"
		}
		return JavaClass(about)
	}
	return ""
}

// SplitID splits an ID of the form connection:session:value. An ID of any other form is returned as
// the connection.
func SplitID(id string) (connection string, session, value int64) {
	rest, valueText, _ := strings.CutLast(id, ":")
	connection, sessionText, ok := strings.CutLast(rest, ":")
	if !ok {
		return id, 0, 0
	}
	session, err1 := strconv.ParseInt(sessionText, 10, 64)
	value, err2 := strconv.ParseInt(valueText, 10, 64)
	if err1 != nil || err2 != nil {
		return id, 0, 0
	}
	return connection, session, value
}
