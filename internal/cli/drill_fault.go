package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/cli/drill"
	"github.com/quorate/quorate/internal/console"
)

// chooseFault returns the fault that the flags select. nodes are the nodes that responded,
// and answers are their statuses.
func (d *drillRun) chooseFault(ctx context.Context, answers []console.Status, nodes []*console.Client) (*drill.Fault, error) {
	best := bestInformed(answers)
	switch {
	case d.restart != "":
		return drill.Restart(d.restart, func(ctx context.Context) (bool, error) { return clusterComplete(ctx, nodes) }, d.println), nil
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
			return nil, fmt.Errorf("--kill: %w", daemon.ErrNotVisible)
		}
		return drill.Kill(pid, st.Node, string(st.Role), d.println), nil
	case d.watch > 0:
		return drill.Watch(d.watch), nil
	case best.Replicas == 1 && d.transfer:
		return nil, errors.New("--transfer: the cluster has only one node, so leadership cannot be transferred")
	case best.Replicas == 1:
		return drill.None(), nil
	case !slices.ContainsFunc(answers, func(s console.Status) bool { return s.Role == console.Master || forwards(s) }):
		return nil, fmt.Errorf("only the master can transfer leadership: run this command on the machine of %s, or use --watch here", best.Master)
	}
	return drill.Transfer(best.Master, func(ctx context.Context) error { return transfer(ctx, d.out, nodes, "", false) }), nil
}

// checkRedundancy returns an error if injecting the fault could cause an outage.
func checkRedundancy(st console.Status, f *drill.Fault) error {
	missing := unhealthyMembers(st)
	switch {
	case len(missing) > 0:
		return fmt.Errorf("not all nodes are healthy (%s), so a drill may cause an outage: wait until they are, or use --force", strings.Join(missing, "; "))
	case f.StopsNode && len(st.Members) <= st.Quorum:
		return fmt.Errorf("the cluster needs %d of its %d nodes, so this drill would cause an outage: use --force to run it anyway", st.Quorum, st.Replicas)
	}
	return nil
}

// clusterComplete reports whether the cluster has a master and all its members are healthy. It
// queries nodes and uses the status that bestInformed selects. The error, if any, explains a
// negative result.
func clusterComplete(ctx context.Context, nodes []*console.Client) (bool, error) {
	answers, responders, err := queryStatus(ctx, nodes)
	if len(answers) == 0 {
		return false, err
	}
	answers, err = withMaster(ctx, answers, responders)
	st := bestInformed(answers)
	err = errors.Join(err, checkRedundancy(st, &drill.Fault{}))
	return err == nil && st.Master != "", err
}

// seenFromHere gives the connectors of remote nodes the host of their URL, unless they listen on a certain address of
// the network. Otherwise the drill would connect to this machine.
func seenFromHere(answers []console.Status, nodes []*console.Client) []console.Status {
	answers = slices.Clone(answers)
	for i := range answers {
		answers[i].Connectors = slices.Clone(answers[i].Connectors)
		for j, c := range answers[i].Connectors {
			host, port, err := net.SplitHostPort(c.Address)
			ip := net.ParseIP(host)
			ofOwnMachine := host == "" || ip.IsUnspecified() || ip.IsLoopback()
			if err == nil && ofOwnMachine && nodes[i].IsRemote() {
				answers[i].Connectors[j].Address = net.JoinHostPort(nodes[i].Host(), port)
			}
		}
	}
	return answers
}

// drillURL builds the failover URL of the drill's client. The client uses OpenWire, as Java
// applications do. It falls back on STOMP if the OpenWire addresses are unknown or require TLS.
func drillURL(answers []console.Status) (string, error) {
	url, err := failoverURL(answers, "tcp", "--broker-url")
	if err != nil && len(connectorsFor(bestInformed(answers), "stomp")) > 0 {
		return failoverURL(answers, "stomp", "--broker-url")
	}
	return url, err
}

// connectorsFor returns the connectors of a node that accept the protocol of a URL scheme.
func connectorsFor(st console.Status, scheme string) []console.Connector {
	return slices.DeleteFunc(slices.Clone(st.Connectors), func(c console.Connector) bool {
		return !slices.Contains(c.Speaks, scheme)
	})
}

// failoverURL builds a failover URL for the whole cluster from the statuses of the local nodes. The
// scheme is "stomp", or "tcp" for OpenWire. A remote member that reports no URL is assumed to use
// the same client port as the local nodes. An error names flag as the way to give the URL.
func failoverURL(answers []console.Status, scheme, flag string) (string, error) {
	tlsScheme := map[string]string{"stomp": "stomp+ssl", "tcp": "ssl"}[scheme]
	var hosts []string
	add := func(host, port string) {
		if a := scheme + "://" + net.JoinHostPort(host, port); !slices.Contains(hosts, a) {
			hosts = append(hosts, a)
		}
	}
	asked := map[string]bool{}
	port := ""
	for _, st := range answers {
		asked[st.Node] = true
		connectors := connectorsFor(st, scheme)
		for _, c := range connectors[:min(1, len(connectors))] {
			if c.TLS {
				return "", fmt.Errorf("%s requires TLS for clients: specify %s 'failover:(%[3]s://…,%[3]s://…)?nested.socket.trustStore=FILE'", st.Node, flag, tlsScheme)
			}
			host, p, err := net.SplitHostPort(c.Address)
			if err != nil {
				return "", fmt.Errorf("invalid client address of %s: %w; specify %s", st.Node, err, flag)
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
		_, reported, _ := strings.Cut(" "+m.ClientURLs, " "+scheme+"://")
		reported, _, _ = strings.Cut(reported, " ")
		if host, own, err := net.SplitHostPort(reported); err == nil && !asked[m.MemberName] {
			add(host, own)
		} else if host, _, err := net.SplitHostPort(m.MemberName); err == nil && !asked[m.MemberName] && port != "" {
			add(host, port)
		}
	}
	if len(hosts) < max(1, len(members)) {
		return "", fmt.Errorf("cannot determine the client addresses of all nodes: specify %s 'failover:(%[2]s://…,%[2]s://…)'", flag, scheme)
	}
	return "failover:(" + strings.Join(hosts, ",") + ")", nil
}
