package test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/foreign"
)

// TestAMQPClients kills masters while qpid-proton and rhea send and receive. Then they commit and abort transactions.
func TestAMQPClients(t *testing.T) {
	compatVersions(t)
	const interval = 600 // messages from one kill to the next
	kills := rounds(10)
	ctx := timeout(t, time.Duration(4+2*kills)*time.Minute)
	c, url := amqp(t, 3)
	addresses := strings.ReplaceAll(url[strings.IndexByte(url, '(')+1:strings.IndexByte(url, ')')], "amqp://", "")
	for name, argv := range foreign.AMQP(t) {
		t.Run(name, func(t *testing.T) {
			queue := strings.ReplaceAll(name, ".", "-")
			args := func(verb, queue string, count int) []string {
				return append(slices.Clone(argv), verb, addresses, queue, strconv.Itoa(count), name, "2")
			}
			sent := startKeyChecker(ctx, t, "confirmed", args("send", queue, (kills+1)*interval)...)
			received := startKeyChecker(ctx, t, "received", args("receive", queue, (kills+1)*interval)...)
			sent.killMasters(ctx, t, c, kills, interval)
			sent.finish(ctx)
			received.finish(ctx)
			wantAllReceived(t, sent, received)
			if received.unflagged > kills { // the sender may resend one message after each failover
				t.Errorf("%d duplicates without the redelivered flag in %d failovers", received.unflagged, kills)
			}
			if name == "rhea" {
				return // rhea does not support transactions
			}
			runProgram(ctx, t, args("tx", queue+".tx", 5), nil)
			for _, e := range runProgram(ctx, t, args("receive", queue+".tx", 5), nil) {
				if e.Event == "received" && !strings.HasPrefix(e.Key, name+"-c-") {
					t.Errorf("%s was not committed", e.Key)
				}
			}
		})
	}
}
