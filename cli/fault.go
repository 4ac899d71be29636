package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/platform"
)

// A fault is what a drill does to the cluster while the canary lives.
type fault struct {
	name  string // as the history has it
	plan  string // what will happen, for people
	lasts time.Duration
	more  string // what comes on top of that, if nobody knows how long it takes
	takes bool   // it takes a node away, which must not be the last spare one
	do    func(ctx context.Context) error
}

// choose gives the fault that the flags ask for. nodes are those of this machine
// that answer.
func (d *drill) choose(ctx context.Context, answers []console.Status, nodes []*console.Client) (*fault, error) {
	best := bestInformed(answers)
	switch {
	case d.restart != "":
		return &fault{name: "restart", plan: fmt.Sprintf("run %q and wait until all nodes are back", d.restart), more: ", and as long as the restart takes", takes: true, do: func(ctx context.Context) error {
			return d.command(ctx, nodes)
		}}, nil
	case d.kill != "":
		victim, err := (&sockets{data: []string{d.kill}}).clients()
		if err != nil {
			return nil, err
		}
		st, err := victim[0].Status(ctx)
		if err != nil {
			return nil, fmt.Errorf("--kill: %w", err)
		}
		pid, err := victim[0].Process(ctx)
		if err != nil {
			return nil, fmt.Errorf("--kill: %w", err)
		}
		if pid == 0 {
			return nil, fmt.Errorf("--kill: %w", errElsewhere)
		}
		return &fault{name: "kill", plan: fmt.Sprintf("kill -9 process %d, %s (%s)", pid, st.Node, st.Role), takes: true, do: func(context.Context) error {
			if err := platform.Signal(pid, syscall.SIGKILL); err != nil {
				return fmt.Errorf("kill process %d: %w", pid, err)
			}
			d.say(fmt.Sprintf("%s is dead; whatever supervises it, or you, has to start it again", st.Node))
			return nil
		}}, nil
	case d.watch > 0:
		return &fault{name: "watch", plan: "your turn: restart, kill or cut off a node now", lasts: d.watch, do: func(ctx context.Context) error {
			return rest(ctx, d.watch)
		}}, nil
	case best.Replicas == 1 && d.transfer:
		return nil, errors.New("--transfer: the cluster has one node, there is nobody to hand over to")
	case best.Replicas == 1:
		return &fault{name: "none", plan: "nothing: one node has nobody to hand over to, so only its steady state is measured", do: func(context.Context) error { return nil }}, nil
	case !slices.ContainsFunc(answers, func(s console.Status) bool { return s.Role == console.Master }):
		return nil, fmt.Errorf("a hand-over is asked of the master: run this on the machine of %s, or use --watch here", best.Master)
	}
	return &fault{name: "transfer", plan: "hand the mastership of " + best.Master + " to the best slave", do: func(ctx context.Context) error {
		return transfer(ctx, d.out, nodes, "")
	}}, nil
}

// spare refuses a drill that would be an outage.
func spare(st console.Status, f *fault) error {
	missing := memberGaps(st)
	switch {
	case len(missing) > 0:
		return fmt.Errorf("not all nodes are fit (%s), and a drill with no spare may be an outage: wait until they are, or say --force", strings.Join(missing, "; "))
	case f.takes && len(st.Members) <= st.Quorum:
		return fmt.Errorf("the cluster needs %d of its %d nodes, so this drill would be an outage: say --force if you want that", st.Quorum, st.Replicas)
	}
	return nil
}

// command runs what the operator gave, with its output, and waits until the best
// informed node of this machine sees all others again.
func (d *drill) command(ctx context.Context, nodes []*console.Client) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", d.restart)
	cmd.WaitDelay = time.Second // something that it started may hold its output
	out, err := cmd.CombinedOutput()
	if text := strings.TrimSpace(string(out)); text != "" {
		d.say(text)
	}
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%s: %w", d.restart, err)
	}
	d.say("the command has ended; waiting until all nodes are back")
	for {
		answers, _, err := ask(ctx, nodes)
		if len(answers) > 0 {
			st := bestInformed(answers)
			if err = spare(st, &fault{}); err == nil && st.Master != "" {
				return nil
			}
		}
		if rest(ctx, 200*time.Millisecond) != nil {
			return errors.Join(errors.New("the cluster is not whole again"), err)
		}
	}
}

// addresses makes a failover URL of what nodes say: the ports of those that were
// asked, and the same port on the machines of the others.
func addresses(answers []console.Status) (string, error) {
	var hosts []string
	add := func(host, port string) {
		if a := "stomp://" + net.JoinHostPort(host, port); !slices.Contains(hosts, a) {
			hosts = append(hosts, a)
		}
	}
	asked := map[string]bool{}
	port := ""
	for _, st := range answers {
		asked[st.Node] = true
		for _, c := range st.Connectors[:min(1, len(st.Connectors))] {
			if c.TLS {
				return "", fmt.Errorf("clients of %s need TLS: say --broker-url 'failover:(stomp+ssl://…,stomp+ssl://…)?nested.socket.trustStore=FILE'", st.Node)
			}
			host, p, err := net.SplitHostPort(c.Address)
			if err != nil {
				return "", fmt.Errorf("the address of %s: %w; say --broker-url", st.Node, err)
			}
			if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
				host = "127.0.0.1"
			}
			add(host, p)
			port = p
		}
	}
	members := bestInformed(answers).Members
	for _, m := range members {
		if host, _, err := net.SplitHostPort(m.Seat); err == nil && !asked[m.Seat] && port != "" {
			add(host, port)
		}
	}
	if len(hosts) < max(1, len(members)) {
		return "", errors.New("where clients of all nodes connect is not known here: say --broker-url 'failover:(stomp://…,stomp://…)'")
	}
	return "failover:(" + strings.Join(hosts, ",") + ")", nil
}
