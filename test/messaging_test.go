package test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A rule is a test of one messaging behaviour. It runs in two halves, and the master may be killed
// between them.
type rule struct {
	name         string
	policy       string // required policy entries
	routes       string // required virtual destinations
	interceptors string // other required destination interceptors
	elements     string // required child elements of <broker>
	// before runs the first half and returns the second half, or nil if there is none.
	before func(s *fixture) (after func(s *fixture))
}

// rules returns all rules. Each rule uses its own destinations, so that all can share one cluster.
func rules() []rule {
	return slices.Concat(selectorRules, routeRules, deadRules, redeliveryRules, consumerRules, topicRules, limitRules, advisoryRules, scheduleRules, adminRules)
}

// setup adds the configuration that the rules need to s.
func setup(s proc.Setup) proc.Setup {
	var policy, routes, interceptors string
	for _, r := range rules() {
		policy += r.policy
		routes += r.routes
		interceptors += r.interceptors
		s.Elements += r.elements
	}
	s.Broker += ` schedulePeriodForDestinationPurge="50"`
	s.Elements += "<destinationPolicy><policyMap><policyEntries>" + policy + "</policyEntries></policyMap></destinationPolicy>\n" +
		"<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>" + routes +
		"</virtualDestinations></virtualDestinationInterceptor>" + interceptors + "</destinationInterceptors>\n"
	return s
}

// TestMessaging runs every rule on a single node, on a single node that is killed and restarted
// between the halves, and on three nodes whose master is killed.
func TestMessaging(t *testing.T) {
	t.Parallel()
	t.Run("alone", func(t *testing.T) {
		t.Parallel()
		runRules(t, proc.Setup{Nodes: 1}, nil)
	})
	if proc.ThroughSlave {
		return // the other runs expect that the fault closes all connections
	}
	t.Run("restart", func(t *testing.T) {
		proc.OnlyIfLong(t)
		t.Parallel()
		runRules(t, proc.Setup{Nodes: 1}, restartNode)
	})
	t.Run("peers", func(t *testing.T) {
		t.Parallel()
		runRules(t, proc.Setup{Nodes: 3}, killCurrentMaster)
	})
	t.Run("zookeeper", func(t *testing.T) {
		proc.OnlyIfLong(t)
		t.Parallel()
		runRules(t, proc.Setup{Nodes: 3, Zk: ensemble(t).Connect()}, killCurrentMaster)
	})
}

// restartNode kills the only node and starts it again.
func restartNode(t *testing.T, c *proc.Cluster) {
	kill(t, c.Nodes[0])
	c.Start()
}

// killCurrentMaster kills the master, so that the other nodes elect a new one.
func killCurrentMaster(t *testing.T, c *proc.Cluster) {
	kill(t, c.Master(timeout(t, patience)))
}

// runRules runs all first halves, injects the fault, and runs all second halves. If fault is nil,
// the two halves of each rule run consecutively.
func runRules(parent *testing.T, s proc.Setup, fault func(*testing.T, *proc.Cluster)) {
	t := parent
	s.LongTimeouts = true
	c := proc.New(t, setup(s.ForClients()))
	ctx := timeout(t, 10*time.Minute)
	startComplete(ctx, t, c)
	entry := c.Entry(ctx).Stomp
	var rest []func(t *testing.T)
	for _, r := range rules() {
		var after func(*fixture)
		l := newDeliveryChecker()
		half := func(name, addr string, afterFailover bool, f func(*fixture)) {
			t.Run(name, func(t *testing.T) {
				s := &fixture{T: t, c: c, addr: addr, checker: l, connOwner: t, afterFailover: afterFailover}
				if fault != nil && !afterFailover {
					s.connOwner = parent
				}
				f(s)
				for _, violation := range l.result() {
					t.Error(violation)
				}
			})
		}
		half(r.name, entry, false, func(s *fixture) { after = r.before(s) })
		switch {
		case after == nil:
		case fault == nil:
			half(r.name+", then", entry, false, after)
		default:
			rest = append(rest, func(t *testing.T) { half(r.name+", then", c.Master(ctx).Stomp, true, after) })
		}
	}
	if fault == nil {
		return
	}
	fault(t, c)
	for _, then := range rest {
		then(t)
	}
}
