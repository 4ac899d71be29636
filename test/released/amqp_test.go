package released

import "github.com/Azure/go-amqp"

func (s *scene) amqp() (*amqp.Conn, *amqp.Session) {
	s.Helper()
	conn := must(amqp.Dial(s.ctx, "amqp://"+s.node.AMQP, &amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()}))(s)
	s.Cleanup(func() { conn.Close() })
	return conn, must(conn.NewSession(s.ctx, nil))(s)
}

// nativeMessage uses types and sections that only AMQP has.
func nativeMessage() *amqp.Message {
	return &amqp.Message{
		Header:                &amqp.MessageHeader{Durable: true, Priority: 4},
		Annotations:           amqp.Annotations{"x-opt-origin": "sensor"},
		Properties:            &amqp.MessageProperties{MessageID: uint64(42), CorrelationID: amqp.UUID{1, 2, 3}, Subject: new("subject")},
		ApplicationProperties: map[string]any{"unsigned": uint16(7)},
		Value:                 []any{"list", uint32(1), amqp.UUID{4}},
		Footer:                amqp.Annotations{"x-opt-checksum": int64(5)},
	}
}

func writeAMQP(s *scene) {
	_, session := s.amqp()
	ok(s, must(session.NewSender(s.ctx, "queue://"+s.name("amqp"), nil))(s).Send(s.ctx, nativeMessage(), nil))
}

func checkAMQP(s *scene) {
	_, session := s.amqp()
	got, want := must(must(session.NewReceiver(s.ctx, "queue://"+s.name("amqp"), nil))(s).Receive(s.ctx, nil))(s), nativeMessage()
	s.equal("body", got.Value, want.Value)
	s.equal("properties", got.Properties, want.Properties)
	s.equal("application properties", got.ApplicationProperties, want.ApplicationProperties)
	s.equal("annotation", got.Annotations["x-opt-origin"], want.Annotations["x-opt-origin"])
	s.equal("footer", got.Footer, want.Footer)
}

// joinShared attaches to a shared durable subscription with a selector.
func joinShared(s *scene) (*amqp.Conn, *amqp.Receiver) {
	conn, session := s.amqp()
	return conn, must(session.NewReceiver(s.ctx, "topic://"+s.name("audit"), &amqp.ReceiverOptions{
		Name: s.name("audit") + "|global", SourceCapabilities: []string{"topic", "shared", "global"},
		SourceDurability: amqp.DurabilityUnsettledState, SourceExpiryPolicy: amqp.ExpiryPolicyNever,
		Filters: []amqp.LinkFilter{amqp.NewSelectorFilter("colour = 'red'")},
	}))(s)
}

func writeShared(s *scene) {
	conn, _ := joinShared(s)
	ok(s, conn.Close())
	publishColours(s, s.topic("audit"), "old")
}

func checkShared(s *scene) {
	publishColours(s, s.topic("audit"), "new")
	_, receiver := joinShared(s)
	for _, want := range []string{"old", "new"} {
		m := must(receiver.Receive(s.ctx, nil))(s)
		s.equal("message", string(m.GetData()), want)
		ok(s, receiver.AcceptMessage(s.ctx, m))
	}
}
