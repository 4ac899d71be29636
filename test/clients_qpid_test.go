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
var qpidClients = []string{"1.12.1", "2.6.1"}

// qpidClient returns the class path of a version of Qpid JMS with the programs that drive it.
func qpidClient(t *testing.T, version string) string {
	t.Helper()
	out, err := exec.Command("../scripts/qpid.sh", version).Output()
	if err != nil {
		t.Skipf("Qpid JMS %s is not here: %v", version, err)
	}
	return strings.TrimSpace(string(out))
}

// amqp starts a cluster whose nodes speak AMQP, and returns the URL that Qpid JMS fails over with.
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

// TestQpidConversation uses JMS over AMQP as applications do. The first program finds nothing wrong with a real
// ActiveMQ 5.15.3, which has no shared subscriptions.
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

// TestQpidFailover kills the master while Qpid JMS produces and consumes through its failover transport. It judges as
// TestJMSFailover does, but for one thing: after a failover this client releases the messages that it was given, hands
// them to the program all the same, and commits without acknowledging them. So they come again. What it commits later
// does not.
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
