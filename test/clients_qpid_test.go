package test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// qpidClients are the versions of Qpid JMS that are tested: the last for javax.jms, and one for jakarta.jms.
var qpidClients = []string{"1.17.0", "2.11.0"}

// qpidClient returns the class path of a version of Qpid JMS with the programs that drive it.
func qpidClient(t *testing.T, version string) string {
	t.Helper()
	out, err := exec.Command("../scripts/qpid.sh", version).Output()
	if err != nil {
		t.Skipf("Qpid JMS %s is not installed: %v", version, err)
	}
	return strings.TrimSpace(string(out))
}

// amqp starts a cluster with AMQP connectors and returns it with its failover URL for Qpid JMS.
func amqp(t *testing.T, nodes int) (*proc.Cluster, string) {
	t.Helper()
	c := proc.New(t, proc.Setup{Nodes: nodes})
	ports, err := proc.Ports(len(c.Nodes))
	if err != nil {
		t.Fatal(err)
	}
	var urls []string
	for i, n := range c.Nodes {
		address := fmt.Sprintf("127.0.0.1:%d", ports[i])
		n.Args = append(n.Args, "--amqp", address)
		urls = append(urls, "amqp://"+address)
	}
	c.Start()
	return c, "failover:(" + strings.Join(urls, ",") + ")?failover.maxReconnectDelay=200&failover.reconnectDelay=10&failover.startupMaxReconnectAttempts=-1"
}

// TestQpidConversation exercises the JMS API over AMQP. Conversation.java also passes against a
// real ActiveMQ 5.15.3. Shared.java tests shared subscriptions, which that version lacks.
func TestQpidConversation(t *testing.T) {
	compatVersions(t)
	for _, version := range qpidClients {
		t.Run(version, func(t *testing.T) {
			classes, ctx := qpidClient(t, version), timeout(t, 3*time.Minute)
			c, url := amqp(t, 1)
			c.Master(ctx)
			for _, program := range []string{"Conversation", "Shared"} {
				if out, err := jmsProgram(ctx, classes, program, url).Output(); err != nil || !strings.Contains(string(out), "\n0 failed") {
					t.Errorf("%s: %v\n%s", program, err, out)
				}
			}
		})
	}
}

// TestQpidConformance runs the public conformance suite of JMS over AMQP.
func TestQpidConformance(t *testing.T) {
	compatVersions(t)
	for _, version := range qpidClients {
		t.Run(version, func(t *testing.T) {
			classes, ctx := qpidClient(t, version), timeout(t, 5*time.Minute)
			c, url := amqp(t, 1)
			c.Master(ctx)
			runConformance(ctx, t, classes, url)
		})
	}
}

// TestQpidFailover kills the master while Qpid JMS produces and consumes through its failover
// transport. The checks are those of TestJMSFailover, with one exception. After a failover, Qpid
// JMS releases its prefetched messages, still passes them to the application, and commits without
// acknowledging them. Those messages are redelivered. Messages of later commits must not be.
func TestQpidFailover(t *testing.T) {
	compatVersions(t)
	for _, version := range qpidClients {
		t.Run(version, func(t *testing.T) {
			classes := qpidClient(t, version)
			c, url := amqp(t, 3)
			alone, gaps := failOver(t, c, classes, url, rounds(20))
			for mode, all := range gaps {
				reportGaps(t, mode, all)
			}
			reportGaps(t, "until the next master accepts clients", alone)
		})
	}
}
