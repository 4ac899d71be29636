package broker

import (
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestRetainedMessageOfAListThatBeginsWithATemporaryQueue(t *testing.T) {
	c := newRig(t, nil).connect("")
	to := message.Join([]message.Destination{c.temp(message.TempQueue, "x"), topicNamed("t")})
	wantKind(t, c.trySend(persistent(to, "1").With(propRetain, true), nil), KindInvalidDestination)
	c.send(persistent(to, "2"), nil)
}

func TestListOfTopicsIsAnnouncedAsATopic(t *testing.T) {
	c := newRig(t, nil).connect("c")
	s := c.subscribe(Spec{Destination: queueNamed("topic://t,topic://u"), DurableName: "s"})
	if got := s.Spec().Destination; got != topicNamed("t,u") {
		t.Errorf("the destination is %s", got)
	}
}

func TestStatisticsRequestSwallowsNoList(t *testing.T) {
	m := persistent(queueNamed(brokerStatistics+",q"), "1")
	m.ReplyTo = queueNamed("replies")
	wantKind(t, newRig(t, withStatistics).connect("").trySend(m, nil), KindInvalidDestination)
}
