package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// creators are the commands that create a queue before its first message.
var creators = map[string]func(p *peer, queue string) wire.Command{
	"producer": func(p *peer, queue string) wire.Command {
		p.sent++
		return &wire.ProducerInfo{ProducerID: &wire.ProducerID{ConnectionID: p.id, SessionID: 1, Value: p.sent}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}}
	},
	"command": func(_ *peer, queue string) wire.Command {
		return &wire.DestinationInfo{OperationType: wire.AddDestination, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: queue}}
	},
}

func TestCreatedQueueExists(t *testing.T) {
	for name, create := range creators {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			p.mustSucceed(create(p, "Consumer.A.VirtualTopic.t,Consumer.B.VirtualTopic.t,wild.>"))
			m := p.message("VirtualTopic.t", "kept")
			m.Destination.Kind = wire.TypeTopic
			p.mustSucceed(m)
			p.consume("Consumer.A.VirtualTopic.t", 1, 10)
			p.consume("Consumer.B.VirtualTopic.t", 2, 10)
			p.receive("kept", "kept")
		})
	}
}

func TestCreationNeedsThePermission(t *testing.T) {
	users := access.NewUsers()
	users.Add("boss", "boss", "bosses")
	users.Add("guest", "guest", "guests")
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: ">", Read: []string{"*"}, Write: []string{"*"}, Admin: []string{"bosses"}}}}}
	for name, create := range creators {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, master.Config{Access: func() *access.Guard { return g }}, Options{})
			guest, boss := login(t, address, "g", credentials("guest", "guest", "g")), login(t, address, "b", credentials("boss", "boss", "b"))
			guest.mustFail(create(guest, "q"))
			guest.mustFail(guest.message("q", "too early"))
			boss.mustSucceed(create(boss, "q"))
			guest.mustSucceed(create(guest, "q"))
			guest.send("q", "accepted")
		})
	}
}

func TestUnknownOperationKeepsTheDestination(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		p.send("q", "1")
		p.mustFail(&wire.DestinationInfo{Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, OperationType: 2})
		p.consume("q", 1, 10)
		p.receive("1")
	})
}
