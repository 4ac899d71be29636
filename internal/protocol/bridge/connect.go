package bridge

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

const (
	dialTimeout  = 10 * time.Second // per address, including the login
	drainTimeout = 2 * time.Second  // for messages in flight when the bridge stops
)

// A brokenError is the failure of a bridge that had connected successfully.
type brokenError struct{ err error }

func (e *brokenError) Error() string { return e.err.Error() }
func (e *brokenError) Unwrap() error { return e.err }

// A nameConflict is the error of a bridge whose brokers or connectors cannot be told apart.
type nameConflict struct{ error }

// isRefusal reports whether a bridge has failed because one broker does not accept the other's login, name or
// certificate. Other failures mean that the remote broker is unreachable, or is not serving at present.
func isRefusal(err error) bool {
	switch err := err.(type) {
	case nameConflict, *tls.CertificateVerificationError:
		return true
	case *peer.Refused:
		return strings.HasSuffix(err.Class, "SecurityException") || strings.HasSuffix(err.Class, "InvalidClientIDException")
	case *net.OpError:
		return err.Op == "remote error" // a TLS alert
	case interface{ Unwrap() []error }: // one error for each address
		return slices.ContainsFunc(err.Unwrap(), isRefusal)
	case interface{ Unwrap() error }:
		return isRefusal(err.Unwrap())
	}
	return false
}

// runOnce connects and forwards messages until a connection fails or ctx is done.
func (b *Bridge) runOnce(ctx context.Context) error {
	defer b.near.registry.vacate(b)
	changed := b.near.registry.changed() // before the remote broker lists its subscriptions
	flows, err := b.connect(ctx)
	if err != nil {
		b.setState(err)
		return err
	}
	far := flows[0].remote.Broker()
	b.mu.Lock()
	b.mu.state.Broker, b.mu.flows = far.BrokerName, flows
	b.mu.Unlock()
	b.setState(nil)
	logging.BridgeEstablished.Log(b.near.Logger, b.near.Name, b.far.URL, far.BrokerName)
	for _, f := range flows {
		f.start()
	}
	if b.near.Started != nil && far.BrokerID != nil {
		address, _, _ := strings.Cut(b.far.URL, "?") // options can hold passwords
		stopped := b.near.Started(far.BrokerID.Value, far.BrokerName, far.BrokerURL, address)
		defer stopped()
	}
	connected, disconnect := context.WithCancel(ctx)
	var upkeep sync.WaitGroup
	upkeep.Go(func() { b.drainLeftovers(connected, flows, changed) })
	upkeep.Go(func() { b.verifySubscribers(connected, flows[0]) })
	err = b.watch(ctx, flows)
	disconnect()
	upkeep.Wait()
	b.mu.Lock()
	for i, f := range flows { // keep the counts of the closed flows
		n, _, _ := f.progress()
		if i == 0 {
			b.mu.state.Forwarded += n
		} else {
			b.mu.state.Fetched += n
		}
	}
	b.mu.flows = nil
	b.mu.Unlock()
	b.setState(err)
	logging.BridgeStopped.Log(b.near.Logger, b.near.Name, far.BrokerName)
	return &brokenError{err}
}

// watch waits until a connection ends or ctx is done, and then closes all connections.
func (b *Bridge) watch(ctx context.Context, flows []*flow) error {
	out, in := flows[0], flows[len(flows)-1] // the same flow unless the bridge is duplex
	var err error
	select {
	case <-out.remote.Over():
		err = b.logFailure(logging.BridgeFailed, out.remote)
	case <-in.remote.Over():
		err = b.logFailure(logging.BridgeFailed, in.remote)
	case <-out.local.Over():
		err = b.logFailure(logging.BridgeFailedHere, out.local)
	case <-in.local.Over():
		err = b.logFailure(logging.BridgeFailedHere, in.local)
	case <-ctx.Done():
		err = ctx.Err()
		drained, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		for _, f := range flows {
			if context.Cause(ctx) == errNotMaster {
				f.local.Break(errNotMaster)
			} else {
				f.drain(drained)
			}
		}
	}
	stopped := ctx.Err() != nil && context.Cause(ctx) != errNotMaster
	for _, f := range flows {
		if stopped {
			f.close()
		} else {
			f.interrupt()
		}
	}
	return err
}

func (b *Bridge) logFailure(line *logging.Line, p *peer.Peer) error {
	line.Log(b.near.Logger, b.near.Name, b.far.URL, p.Err())
	return p.Err()
}

// connect opens the connections of all flows. It tries each address of the remote broker in turn. The address
// that has just failed comes last, as in ActiveMQ, because a silent node takes the whole dialTimeout.
func (b *Bridge) connect(ctx context.Context) ([]*flow, error) {
	addresses := b.far.Target.Order()
	if i := slices.Index(addresses, b.lastAddress); i >= 0 {
		addresses = append(slices.Delete(addresses, i, i+1), b.lastAddress)
	}
	var errs []error
	for _, address := range addresses {
		flows, err := b.connectTo(ctx, address)
		if err == nil {
			b.lastAddress = address
			return flows, nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

func (b *Bridge) connectTo(ctx context.Context, address string) ([]*flow, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	out, err := b.openFlow(ctx, address, false)
	if err != nil || !b.terms.Duplex {
		return []*flow{out}, err
	}
	in, err := b.openFlow(ctx, address, true)
	if err != nil {
		out.interrupt()
		return nil, err
	}
	if b.terms.Temporary && !out.passive() {
		out.reverse, in.reverse = in, out
	}
	return []*flow{out, in}, nil
}

// openFlow opens the two connections of one direction. An inward flow forwards from the remote
// broker to this broker.
func (b *Bridge) openFlow(ctx context.Context, address string, inward bool) (*flow, error) {
	f := newFlow(b.near, b.terms, inward)
	if err := b.login(ctx, address, f); err != nil {
		return nil, err
	}
	return f, nil
}

// inbound follows the name of the target broker in the client id of a bridge's durable subscriptions, as in ActiveMQ.
const inbound = "_inbound"

// clientIDs returns the client IDs of a flow at this broker and at the remote broker, whose name is
// far.
func (f *flow) clientIDs(far string) (local, remote string) {
	localPrefix, remotePrefix := f.terms.Name+"_"+far+inbound+"_", f.terms.Name+"_"+f.near.Name
	switch {
	case f.fromClient != "" && f.inward: // the flow drains the subscriptions of an unused client ID; see leftover
		return f.fromClient + "_drain_" + far, f.fromClient
	case f.fromClient != "":
		return f.fromClient, f.fromClient + "_drain"
	case f.inward:
		return localPrefix + "duplex_" + f.near.Name, remotePrefix + inbound
	}
	return localPrefix + f.near.Name, remotePrefix + "_outbound"
}

// brokerInfo returns the command that identifies this broker to a remote broker and requests its
// durable subscriptions.
func (n *Near) brokerInfo() *wire.BrokerInfo {
	return &wire.BrokerInfo{BrokerID: &wire.BrokerID{Value: n.Name}, BrokerName: n.Name, BrokerURL: n.URL, NetworkConnection: true, NetworkProperties: durableListRequest}
}

// login opens the two connections of a flow.
func (b *Bridge) login(ctx context.Context, address string, f *flow) error {
	t, inward := f.terms, f.inward
	far := peer.Options{Handle: f.handler(!inward), Inactivity: b.far.Target.Inactivity, Broker: b.near.brokerInfo(),
		Budget: b.near.Budget, Stage: budget.Fetch,
		Login: wire.ConnectionInfo{UserName: t.RemoteUser, Password: t.RemotePassword}}
	queues, here := t.queuesProperty(), b.near.neighbour()
	far.Broker.NetworkProperties += t.clusterProperties(b.near.Cluster, here)
	if inward && f.fromClient == "" {
		far.Broker.NetworkProperties += "quorateDuplex=true\n" + queues
	}
	f.address, f.secure = address, b.far.Target.Secure
	_, far.Login.ClientID = f.clientIDs("")
	f.unaudited.dial = b.dialUnaudited(address, far)
	// The remote broker accepts a client ID again only after it has processed all commands of the
	// previous connection. A resent message therefore cannot race with its first copy on the way
	// into the remote store.
	if err := b.open(ctx, address, f, far); err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	remote := f.remote.Broker()
	there := neighbourOf(remote)
	if f.negotiated = here.Lineage != "" && there.Lineage != ""; !f.negotiated {
		there.Lineage = ""
	}
	identified, err := withAgreedID(remote, here, there)
	if err == nil {
		err = b.near.registry.occupy(b, identified)
	}
	if err != nil {
		f.remote.Break(err)
		return nameConflict{err}
	}
	near := peer.Options{Handle: f.handler(inward), Inactivity: -1, Budget: b.near.Budget, Stage: budget.Forward,
		Broker: &wire.BrokerInfo{BrokerID: remote.BrokerID, BrokerName: remote.BrokerName, BrokerURL: remote.BrokerURL, NetworkConnection: true, NetworkProperties: queues + t.clusterProperties(clusterOf(remote), there)},
		Login:  wire.ConnectionInfo{UserName: t.User, Password: t.Password}}
	near.Login.ClientID, _ = f.clientIDs(remote.BrokerName)
	local, err := peer.Open(ctx, b.near.Dial(), near)
	if err != nil {
		f.remote.Break(err)
		return fmt.Errorf("the bridge cannot log in at the local broker; the connector's userName and password must also be valid here: %w", err)
	}
	f.fromCluster = b.markFor(remote, !inward).cluster
	f.join(local, near.Login.ClientID, far.Login.ClientID, b.markFor(remote, inward))
	return nil
}

// neighbour describes this broker at the time of a login.
func (n *Near) neighbour() broker.Neighbour {
	self := broker.Neighbour{Name: n.Name}
	if n.Lineage != nil {
		self.Lineage, self.Recovery = n.Lineage()
	}
	return self
}

func neighbourOf(info *wire.BrokerInfo) broker.Neighbour {
	return broker.Neighbour{Name: info.BrokerName, Lineage: networkProperty(info, "quorateLineage="), Recovery: networkProperty(info, "quorateRecovery=")}
}

// withAgreedID returns the description of the remote broker with the ID that it has on this bridge. there has a lineage
// only if here has one too.
func withAgreedID(remote *wire.BrokerInfo, here, there broker.Neighbour) (*wire.BrokerInfo, error) {
	switch {
	case there.Lineage != "" && there.IDFor(here) == here.IDFor(there):
		return nil, errSelf
	case there.Lineage != "":
		identified := *remote
		identified.BrokerID = &wire.BrokerID{Value: there.IDFor(here)}
		return &identified, nil
	case remote.BrokerID == nil || remote.BrokerID.Value == here.Name:
		return nil, errSameName
	}
	return remote, nil
}

// clusterProperties returns the network properties that describe the broker behind a bridge, and the messages that the
// bridge would skip.
func (t *Terms) clusterProperties(cluster string, behind broker.Neighbour) string {
	text := "quorateCluster=" + cluster + "\nquorateMessageTTL=" + strconv.Itoa(t.MessageTTL) + "\n"
	if behind.Lineage != "" {
		text += "quorateLineage=" + behind.Lineage + "\nquorateRecovery=" + behind.Recovery + "\n"
	}
	if t.IgnoreSelectors {
		text += "quorateIgnoresSelectors=true\n"
	}
	if t.MessageTTL != 1 || t.ConsumerTTL != 1 {
		text += "quorateRelays=true\n"
	}
	return text
}

// clusterOf returns the ID of a broker's cluster, or "" for ActiveMQ.
func clusterOf(broker *wire.BrokerInfo) string { return networkProperty(broker, "quorateCluster=") }

func networkProperty(broker *wire.BrokerInfo, prefix string) string {
	_, value, _ := strings.Cut(broker.NetworkProperties, prefix)
	value, _, _ = strings.Cut(value, "\n")
	return value
}

// durableListRequest holds the network properties that make the remote broker list its durable
// subscriptions. The name "?" and consumerTTL=2 keep the list complete: ActiveMQ 5.19 and later
// omits the subscriptions of a bridge that has the name given here, and those of all bridges if
// consumerTTL is 1.
const durableListRequest = "name=?\nconsumerTTL=2\nsyncDurableSubs=true\ndynamicallyIncludedDestinations=[topic\\://>]\n" + wire.ListInParts + "=true\n"

// open connects a flow to the remote broker.
func (b *Bridge) open(ctx context.Context, address string, f *flow, o peer.Options) error {
	conn, err := b.far.connect(ctx, address)
	if err != nil {
		return err
	}
	f.remote, err = peer.Open(ctx, conn, o)
	return err
}

var (
	errSelf     = errors.New("the URI leads to this cluster, or to a copy of its data directory")
	errSameName = errors.New("the remote broker has the same brokerName as this broker, and one of them is known only by its name: finish the upgrade of both, or rename one of them")
)

// An occupation is the broker that a bridge is or was last connected to.
type occupation struct {
	*wire.BrokerInfo
	vacated bool
}

// occupy records the broker that b connects to. It returns an error if b would share its client IDs or its connections with the
// bridge to another broker, because one broker would then get the other's messages.
func (r *registry) occupy(b *Bridge, remote *wire.BrokerInfo) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.remotes[b]
	if sameActiveMQ := known && last.BrokerName == remote.BrokerName && clusterOf(remote) == ""; sameActiveMQ && !broker.MayBeSame(last.BrokerID.Value, remote.BrokerID.Value) {
		// Broker paths cannot hold the name instead, because the bridges of other ActiveMQ brokers look for the ID.
		b.near.Logger.Warn("ActiveMQ has a new id, so its earlier messages can echo back to it or miss a replay: set brokerId on its <broker>",
			"connector", b.terms.Name, "broker", remote.BrokerName)
	}
	delete(r.remotes, b)
	for o, other := range r.remotes {
		sameClient := o.terms.Name+"_"+other.BrokerName == b.terms.Name+"_"+remote.BrokerName
		// A broker without a cluster may be the slave that has replaced the other.
		theirs, ours := clusterOf(other.BrokerInfo), clusterOf(remote)
		twoClusters := theirs != ours && theirs != "" && ours != ""
		sameID := broker.MayBeSame(other.BrokerID.Value, remote.BrokerID.Value)
		toldApart := !sameID && broker.HasLineage(other.BrokerID.Value) && broker.HasLineage(remote.BrokerID.Value)
		// A restored copy takes the place of its original, and gets its backlog.
		isCopy := sameID && neighbourOf(other.BrokerInfo).Recovery != neighbourOf(remote).Recovery
		competes := !other.vacated && (sameClient && !toldApart || isCopy)
		switch {
		case sameClient && other.BrokerName != remote.BrokerName:
			return fmt.Errorf("this bridge would have the same client id as the bridge of the connector %s to the broker %q: rename one of the connectors", o.terms.Name, other.BrokerName)
		case competes, twoClusters && sameID:
			return fmt.Errorf("the broker at %s has the brokerName %q too: give the broker of this bridge its own name", o.far.URL, remote.BrokerName)
		}
	}
	r.remotes[b] = occupation{BrokerInfo: remote}
	return nil
}

// vacate records that b is disconnected.
func (r *registry) vacate(b *Bridge) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.remotes[b]; ok {
		r.remotes[b] = occupation{last.BrokerInfo, true}
	}
}
