package test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// Clients without reconnect logic are connected to the two slaves while the master is killed. They
// keep their connections, and receive every message once and in order.
func TestClientsOnSlavesSurviveKill(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, OpenWire: true, AllClients: true, Secure: true, Extra: `holdClients="5m"`})
	c.Start()
	for round := range rounds(1) {
		c.Accepting(ctx)
		master := c.Master(ctx)
		slaves, queue := c.Others(master), fmt.Sprint("/queue/round", round)
		producer, err := quorateclient.Dial(ctx, "tcp://"+slaves[0].OpenWire, patientOptions)
		if err != nil {
			t.Fatal(err)
		}
		consumer, err := quorateclient.Dial(ctx, "stomp://"+slaves[1].Stomp, patientOptions)
		if err != nil {
			t.Fatal(err)
		}
		sub, err := consumer.Subscribe(ctx, quorateclient.Spec{Destination: queue, Prefetch: 20})
		if err != nil {
			t.Fatal(err)
		}
		const messages = 200
		sent := make(chan error, 1)
		go func() {
			var err error
			for i := 0; i < messages && err == nil; i++ {
				err = producer.Send(ctx, &quorateclient.Message{Destination: queue, Persistent: true, Body: fmt.Append(nil, i)})
			}
			sent <- err
		}()
		for i := range messages {
			d, err := sub.Receive(ctx)
			if err != nil || string(d.Body) != fmt.Sprint(i) {
				t.Fatalf("message %d: got %v, %v", i, d, err)
			}
			if i == messages/4 { // the consumer holds an unacknowledged message, and the producer is sending
				if err := master.Kill(); err != nil {
					t.Fatal(err)
				}
			}
			if err := d.Ack(ctx); err != nil {
				t.Fatalf("acknowledge message %d: %v", i, err)
			}
		}
		if err := <-sent; err != nil {
			t.Fatal(err)
		}
		t.Logf("round %d: the producer waited for at most %v", round, producer.Stats().LongestGap)
		if p, q := producer.Stats().Connects, consumer.Stats().Connects; p != 1 || q != 1 {
			t.Errorf("the clients connected %d and %d times", p, q)
		}
		producer.Close()
		consumer.Close()
		c.Start(master)
	}
}

// The commands drain a remote node, show the result, and undo it.
func TestDrainCommand(t *testing.T) {
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, AllClients: true, Extra: `holdClients="5m"`})
	c.Start()
	c.Accepting(ctx)
	local, remote := c.Nodes[0], c.Nodes[1]
	run := func(want string, args ...string) {
		t.Helper()
		out, err := quorate(ctx, args...)
		if !regexp.MustCompile(want).MatchString(out) {
			t.Fatalf("quorate %s: %v\n%s\nwant %s", strings.Join(args, " "), err, out, want)
		}
	}
	run(remote.Link+" is drained", "cluster", "drain", remote.Link, "--data", local.Dir)
	run(remote.Link+` .* drained +up`, "cluster", "status", "--data", local.Dir)
	if _, err := quorate(ctx, "status", "--ready", "--data", remote.Dir); err == nil || remote.Accepts() {
		t.Error("the drained node is still ready")
	}
	run(remote.Link+" accepts clients", "cluster", "drain", "--undo", "--data", remote.Dir)
	if err := send(remote.Stomp, "/queue/a", 0, 1, 10); err != nil {
		t.Error(err)
	}
}
