package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
)

func TestRetainedMessageOfAListThatBeginsWithATemporaryQueue(t *testing.T) {
	c := newRig(t, nil).connect("")
	to := message.Join([]message.Destination{c.temp(message.TempQueue, "x"), topicNamed("t")})
	wantKind(t, c.trySend(persistent(to, "1").With(broker.PropRetain, true), nil), broker.KindInvalidDestination)
	c.send(persistent(to, "2"), nil)
}

func TestListOfTopicsIsAnnouncedAsATopic(t *testing.T) {
	c := newRig(t, nil).connect("c")
	s := c.subscribe(broker.Spec{Destination: queueNamed("topic://t,topic://u"), DurableName: "s"})
	if got := s.Spec().Destination; got != topicNamed("t,u") {
		t.Errorf("the destination is %s", got)
	}
}

func TestStatisticsRequestSwallowsNoList(t *testing.T) {
	m := persistent(queueNamed(broker.BrokerStatistics+",q"), "1")
	m.ReplyTo = queueNamed("replies")
	wantKind(t, newRig(t, withStatistics).connect("").trySend(m, nil), broker.KindInvalidDestination)
}
