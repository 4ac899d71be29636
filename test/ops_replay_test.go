package test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestReplayThroughFaults consumes QUORATE_REPLAY messages during two failovers and a rolling restart, and replays the
// middle eight tenths. The master is killed during the replay, and later the command. Each message of the period must arrive once and in order.
func TestReplayThroughFaults(t *testing.T) {
	total, _ := strconv.Atoi(os.Getenv("QUORATE_REPLAY"))
	if total == 0 {
		t.Skip("run make suite NAME=replay")
	}
	ctx := timeout(t, 40*time.Minute)
	tenth := total / 10
	limit := tenth + 7 // of the target: the replay cannot outrun the test, and stops within a page
	c := proc.New(t, proc.Setup{Nodes: 3, LongTimeouts: true, Elements: `<destinationPolicy><policyMap><policyEntries>` +
		`<policyEntry queue="again" maxQueueMessages="` + strconv.Itoa(limit) + `"/></policyEntries></policyMap></destinationPolicy>`})
	startComplete(ctx, t, c)
	x := &replayed{t: t, ctx: ctx, cluster: c}
	failOver := func() {
		n := c.Master(ctx)
		kill(t, n)
		c.Master(ctx)
		restart(ctx, c, n)
		waitVoter(ctx, t, c, n)
	}
	x.fill(10 * tenth)
	orders := x.subscribe("orders")
	x.consume(orders, tenth, nil)
	from := x.boundary()
	x.consume(orders, 3*tenth, failOver)
	x.consume(orders, 5*tenth, failOver)
	for i, n := range c.Nodes {
		x.consume(orders, (6+i)*tenth, func() { replace(ctx, t, c, n, "") })
	}
	x.consume(orders, 9*tenth, nil)
	until := x.boundary()
	x.consume(orders, 10*tenth, nil)

	master := c.Master(ctx)
	args := []string{"message", "replay", "orders", "--from", from, "--until", until, "--to", "again", "--data", c.Others(master)[0].Dir}
	again := x.subscribe("again")
	command, output := x.start(args)
	x.expect(again, tenth, 3*tenth)
	x.awaitDepth(limit)
	kill(t, master)
	c.Master(ctx)
	x.expect(again, 3*tenth, 6*tenth)
	x.awaitDepth(limit)
	x.must(command.Process.Kill())
	t.Logf("the first command has ended with %v:\n%s", command.Wait(), output)
	command, output = x.start(args)
	x.expect(again, 6*tenth, 9*tenth)
	err := command.Wait()
	t.Logf("the repeated command:\n%s", output)
	if text := output.String(); err != nil || !strings.Contains(text, "unfinished replay") || !strings.Contains(text, "\n"+strconv.Itoa(8*tenth)+" sent to queue://again\n") {
		t.Errorf("it has ended with %v", err)
	}
	wantEmptyQueues(ctx, t, c)
}

// replayed has the steps of TestReplayThroughFaults. The body of a message is its number, from 0.
type replayed struct {
	t       *testing.T
	ctx     context.Context
	cluster *proc.Cluster
}

func (x *replayed) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *replayed) dial() *quorateclient.Client {
	c, err := quorateclient.Dial(x.ctx, "failover:(stomp://"+strings.Join(x.cluster.Addrs(), ",stomp://")+")", patientOptions)
	x.must(err)
	x.t.Cleanup(func() { c.Close() })
	return c
}

func (x *replayed) subscribe(queue string) *quorateclient.Subscription {
	s, err := x.dial().Subscribe(x.ctx, quorateclient.Spec{Destination: "/queue/" + queue})
	x.must(err)
	return s
}

func (x *replayed) fill(n int) {
	c, confirmed := x.dial(), make(chan error, n)
	for i := range n {
		x.must(c.SendAsync(x.ctx, &quorateclient.Message{Destination: "/queue/orders", Persistent: true, Body: []byte(strconv.Itoa(i))}, func(err error) { confirmed <- err }))
	}
	for range n {
		x.must(<-confirmed)
	}
}

// consume acknowledges the messages before the number end. It causes a fault, which may be nil, while acknowledgements are under way.
func (x *replayed) consume(s *quorateclient.Subscription, end int, fault func()) {
	for received := 1; ; received++ {
		d, err := s.Receive(x.ctx)
		if x.must(err); string(d.Body) == strconv.Itoa(end-1) {
			x.must(d.Ack(x.ctx))
			return
		}
		_ = d.AckAsync(nil) // after a failure, the message comes again
		if fault != nil && received == 50 {
			fault()
		}
	}
}

// expect consumes exactly the replayed messages from the number first to just before end.
func (x *replayed) expect(s *quorateclient.Subscription, first, end int) {
	x.t.Helper()
	ctx := timeout(x.t, 10*time.Minute)
	for want := first; want < end; want++ {
		d, err := s.Receive(ctx)
		if x.must(err); string(d.Body) != strconv.Itoa(want) || d.Header("QuorateReplay") == "" {
			x.t.Fatalf("got %q with %v, want %d", d.Body, d.Headers, want)
		}
		if want == end-1 {
			x.must(d.Ack(ctx))
		} else {
			x.must(d.AckAsync(nil))
		}
	}
}

func (x *replayed) awaitDepth(want int) {
	eventually(x.ctx, x.t, "the target is full", func() error {
		depths, err := x.cluster.Depths(x.ctx)
		if err == nil && depths["queue://again"] != uint64(want) {
			err = fmt.Errorf("the depths are %v", depths)
		}
		return err
	})
}

// boundary returns a time that is later than all acknowledgements so far, and has passed.
func (x *replayed) boundary() string {
	at := time.Now().Truncate(time.Millisecond).Add(time.Millisecond)
	pollUntil(x.ctx, func() bool { return time.Now().After(at) })
	return at.Format(time.RFC3339Nano)
}

func (x *replayed) start(args []string) (*exec.Cmd, *bytes.Buffer) {
	bin, err := proc.Binary()
	x.must(err)
	command, output := exec.CommandContext(x.ctx, bin, args...), new(bytes.Buffer)
	command.Stdout, command.Stderr = output, output
	x.must(command.Start())
	return command, output
}
