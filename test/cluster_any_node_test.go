package test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// Clients without reconnect logic are connected to the two slaves while the master is killed. They
// keep their connections, and receive every message once and in order.
func TestClientsOnSlavesSurviveKill(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, OpenWire: true, AllClients: true, Secure: true, Extra: `holdClients="5m"`})
	c.Start()
	for round := range rounds(1) {
		c.Accepting(ctx)
		master := c.Master(ctx)
		slaves := c.Others(master)
		if err := passMessagesDuringKill(ctx, t, master, slaves, fmt.Sprint("/queue/round", round)); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		c.Start(master)
	}
}

// passMessagesDuringKill sends messages through one slave and receives them through the other, and
// kills the master in between. It returns the first error of a client.
func passMessagesDuringKill(ctx context.Context, t *testing.T, master *proc.Node, slaves []*proc.Node, queue string) error {
	const messages = 200
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	producer, err := quorateclient.Dial(ctx, "tcp://"+slaves[0].OpenWire, patientOptions)
	if err != nil {
		return err
	}
	defer producer.Close()
	consumer, err := quorateclient.Dial(ctx, "stomp://"+slaves[1].Stomp, patientOptions)
	if err != nil {
		return err
	}
	defer consumer.Close()
	sub, err := consumer.Subscribe(ctx, quorateclient.Spec{Destination: queue, Prefetch: 20})
	if err != nil {
		return err
	}
	sending.Go(func() {
		for i := range messages {
			if err := producer.Send(ctx, &quorateclient.Message{Destination: queue, Persistent: true, Body: fmt.Append(nil, i)}); err != nil {
				cancel(fmt.Errorf("send message %d: %w", i, err))
				return
			}
		}
	})
	for i := range messages {
		d, err := sub.Receive(ctx)
		if err != nil {
			return errors.Join(fmt.Errorf("receive message %d: %w", i, err), context.Cause(ctx))
		}
		if string(d.Body) != fmt.Sprint(i) {
			t.Fatalf("message %d: got %q", i, d.Body)
		}
		if i == messages/4 { // the consumer holds an unacknowledged message, and the producer is sending
			kill(t, master)
		}
		if err := d.Ack(ctx); err != nil {
			return errors.Join(fmt.Errorf("acknowledge message %d: %w", i, err), context.Cause(ctx))
		}
	}
	sending.Wait()
	t.Logf("%s: the producer waited for at most %v", queue, producer.Stats().LongestGap)
	if p, q := producer.Stats().Connects, consumer.Stats().Connects; p != 1 || q != 1 {
		t.Errorf("the clients connected %d and %d times", p, q)
	}
	return context.Cause(ctx)
}

// The commands drain a remote node, show the result, and undo it.
func TestDrainCommand(t *testing.T) {
	t.Parallel()
	ctx := timeout(t, 5*time.Minute)
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, AllClients: true, Extra: `holdClients="5m"`})
	c.Start()
	c.Accepting(ctx)
	local, remote := c.Nodes[0], c.Nodes[1]
	run := func(want string, args ...string) error {
		out, err := quorate(ctx, args...)
		if err != nil || !regexp.MustCompile(want).MatchString(out) {
			return fmt.Errorf("quorate %s: %v\n%s\nwant %s", strings.Join(args, " "), err, out, want)
		}
		return nil
	}
	if err := run(remote.Link+" is drained", "cluster", "drain", remote.Link, "--data", local.Dir); err != nil {
		t.Fatal(err)
	}
	if _, err := quorate(ctx, "status", "--ready", "--data", remote.Dir); err == nil || remote.Accepts() {
		t.Error("the drained node is still ready")
	}
	// The drain of a master transfers leadership, and a new master first shows its slaves as catching up.
	eventually(ctx, t, "the drained node is up", func() error {
		return run(remote.Link+` .* drained +up`, "cluster", "status", "--data", local.Dir)
	})
	if err := run(remote.Link+" accepts clients", "cluster", "drain", "--undo", "--data", remote.Dir); err != nil {
		t.Fatal(err)
	}
	if err := send(remote.Stomp, "/queue/a", 0, 1, 10); err != nil {
		t.Error(err)
	}
}
