package manual

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A team is a user of the example in docs/access.md, with a consumer of the team's queue and one of its topic.
type team struct {
	name, user string
	client     *wire.Client
}

// rejectOne sends a message to each destination of the team, and rejects it.
func (m *team) rejectOne(ctx context.Context, address string) (err error) {
	if m.client, err = wire.DialClient(address, "login", m.user, "passcode", m.user+"-secret", "client-id", m.user); err != nil {
		return err
	}
	for kind, more := range map[string][]string{"queue": nil, "topic": {"activemq.subscriptionName", "s"}} {
		to := "/" + kind + "/" + m.name + ".orders"
		if err := m.client.Do(ctx, "SUBSCRIBE", nil, append(more, "id", kind, "destination", to, "ack", "client-individual")...); err != nil {
			return err
		}
		if err := m.client.Do(ctx, "SEND", []byte("order of "+m.name), "destination", to, "persistent", "true"); err != nil {
			return err
		}
		f, err := m.client.Next(ctx, kind)
		if err != nil {
			return err
		}
		if err := m.client.Do(ctx, "NACK", nil, "id", f.Headers["ack"]); err != nil {
			return err
		}
	}
	return nil
}

// TestTeamsRetryOnlyTheirOwnDeadLetters runs the configuration and the commands for a shared cluster.
func TestTeamsRetryOnlyTheirOwnDeadLetters(t *testing.T) {
	t.Parallel()
	const page, heading = "docs/access.md", "Share a cluster between teams"
	ctx, sh, program := testContext(t), shell{dir: t.TempDir()}, must(proc.Binary())
	blocks := parseFile(page).blocks
	elements := blocks[slices.IndexFunc(blocks, func(b block) bool { return b.heading == heading })].text()
	teams := []*team{{name: "sales", user: "ann"}, {name: "billing", user: "bob"}}
	for _, m := range teams {
		elements = strings.Replace(elements, "HASH", m.user+"-secret", 1)
	}
	c := proc.New(t, proc.Setup{Nodes: 1, LongTimeouts: true, Elements: elements})
	console := fmt.Sprint("127.0.0.1:", must(proc.Ports(1))[0])
	c.Nodes[0].Args = append(c.Nodes[0].Args, "--console="+console)
	c.Start()
	c.Master(ctx)
	for _, m := range teams {
		if err := m.rejectOne(ctx, c.Addrs()[0]); err != nil {
			t.Fatal(err)
		}
		defer m.client.Close()
	}

	run := func(m *team, script string) (string, error) {
		return sh.run(ctx, fmt.Sprintf("quorate() { '%s' \"$@\"; }\nexport QUORATE_URL=http://%s QUORATE_URL_USER=%s QUORATE_URL_PASSWORD=%[3]s-secret\n%s", program, console, m.user, script))
	}
	script := scriptsOf(t, page, heading, 1)[0]
	for i, m := range teams {
		other, own := teams[1-i], strings.ReplaceAll(script, "sales", m.name)
		for command := range strings.Lines(own) {
			if out, err := run(other, command); strings.Contains(command, m.name) && err == nil {
				t.Errorf("%s may run %s%s", other.user, command, out)
			}
		}
		out, err := run(m, own)
		if err != nil || !strings.Contains(out, "order of "+m.name) || strings.Contains(out, other.name) {
			t.Fatalf("%s: %v\n%s", m.user, err, out)
		}
		for _, kind := range []string{"queue", "topic"} {
			if f, err := m.client.Next(ctx, kind); err != nil || string(f.Body) != "order of "+m.name {
				t.Errorf("after the retry, the %s of %s delivers %v, %v", kind, m.name, f, err)
			}
		}
	}
}
