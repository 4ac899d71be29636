package mqtt

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestOnlyWildcardsHideReservedTopics(t *testing.T) {
	for filter, want := range map[string]bool{"#": true, "VirtualTopic/+/b": true, "$a/+": false, "VirtualTopic/$a/+": false} {
		if hidden(filter, "$a/b") != want {
			t.Errorf("%s hides $a/b: %v", filter, !want)
		}
	}
}

func TestReservedTopicInAListHidesNoOther(t *testing.T) {
	for _, filter := range []string{"#", "$share/g/#"} {
		solo.Run(t, filter, func(t *testing.T) {
			n, address := serve(t, master.Config{}, Options{VirtualTopics: true})
			device, _ := login(t, address, "device", mqtt5(60))
			device.subscribe(1, filter)
			sender, err := n.Broker.Connect(broker.ConnInfo{}, solo.Idle{})
			if err == nil {
				err = sender.Send(broker.Producer{}, &message.Message{ID: "ID:a:1:1:1", Destination: message.Topics("VirtualTopic.$a,VirtualTopic.b"), Persistent: true, Format: message.Bytes, Body: []byte("m")}, nil, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			device.receive("b", "m")
		})
	}
}
