package node

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/protocol/mqtt"
)

// A master publishes its client URLs to the other nodes. The previous master uses them to refer its
// MQTT 5 clients to the new master, once the new master accepts clients.

// referralTimeout is how long a demoted master waits for its successor to accept clients.
const referralTimeout = time.Second

// mqttClientsOf returns the set of MQTT clients of a connector. It returns nil for an edge: its ports
// outlive a master, so a connection that the broker has ended must not wait for a referral.
func (s *connectorSet) mqttClientsOf(cfg config.Connector) *mqtt.Clients {
	if s.ofEdge {
		return nil
	}
	if s.mqttClients == nil {
		s.mqttClients = make(map[string]*mqtt.Clients)
	}
	if s.mqttClients[cfg.Name] == nil {
		s.mqttClients[cfg.Name] = new(mqtt.Clients)
	}
	return s.mqttClients[cfg.Name]
}

// servingURLs returns the JSON object that is published to the other nodes. It maps each connector
// name to its URL, or to "" if the URL is uncertain.
func (s *connectorSet) servingURLs() string {
	urls := map[string]string{}
	for _, c := range s.all {
		urls[c.cfg.Name] = ""
		if a := clientAddress(c.cfg, c.server.Addr().String(), s.n.replica.Address(), s.n.cfg.Store.Hostname); a != "" {
			urls[c.cfg.Name] = c.cfg.URLScheme() + "://" + a
		}
	}
	text, err := json.Marshal(urls)
	if err != nil {
		s.n.log.Error("Cannot publish the client URLs to the other nodes", "error", err)
	}
	return string(text)
}

// clientAddress returns the address at which clients reach a connector of this node, or "" if that
// address is uncertain. Normally the result is the bound address. If the connector is bound to a
// wildcard address and updateClusterClients is set, the host name replaces the wildcard.
func clientAddress(cfg config.Connector, bound, link, hostname string) string {
	host, port, err := net.SplitHostPort(bound)
	ip := net.ParseIP(host)
	switch linked, _, _ := net.SplitHostPort(link); {
	case err != nil || ip == nil:
		return ""
	case ip.IsUnspecified() && cfg.UpdateClients:
		return net.JoinHostPort(hostname, port)
	case ip.IsUnspecified() || ip.IsLoopback() && !isLoopback(linked):
		return ""
	}
	return bound
}

// isLoopback reports whether host is reachable only from this machine.
func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// referMQTTClients refers the MQTT 5 clients of a connector to another node before the connector
// closes. Other clients only see the connection close. successor returns the URLs of that node.
func (s *connectorSet) referMQTTClients(c *connector, successor func() string) {
	mqttClients := s.mqttClients[c.cfg.Name]
	if mqttClients == nil || !mqttClients.Leave() {
		return
	}
	st := s.n.replica.Status()
	if s.n.effectiveStoreConfig(st.Table).Replicas == 1 {
		mqttClients.Refer(mqtt.Referral{Alone: true})
		return
	}
	urls := map[string]string{}
	if text := successor(); text != "" {
		if err := json.Unmarshal([]byte(text), &urls); err != nil {
			s.n.log.Warn("Cannot parse the client URLs of another node", "error", err)
		}
	}
	to, ok := strings.CutPrefix(urls[c.cfg.Name], c.cfg.URLScheme()+"://")
	if !ok {
		to = ""
	}
	mqttClients.Refer(mqtt.Referral{To: to})
}

// untilClosing returns a context that is canceled as soon as the set starts to close. It lets the
// clients of other protocols on a shared port disconnect without waiting for the MQTT referral.
func (s *connectorSet) untilClosing(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.closing, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// awaitSuccessorURLs waits until the next master accepts clients and returns its published URLs. It
// returns "" after referralTimeout, or if the next master runs a version that publishes none.
func (r *masterRole) awaitSuccessorURLs() string {
	late := time.NewTimer(timing.Timeout(referralTimeout))
	defer late.Stop()
	for {
		changed := r.n.replica.Changed()
		st := r.n.replica.Status()
		if where, known := successorURLs(st, r.term); known {
			return where
		}
		select {
		case <-changed:
		case <-late.C:
			return ""
		}
	}
}

// successorURLs returns the client URLs published by the master of a later term than the given one.
// known is false if no such master has published its URLs yet but one still may.
func successorURLs(st replica.Status, term uint64) (where string, known bool) {
	for _, p := range st.Peers {
		if succeeds := p.Role == replica.Leader && p.Term > term; succeeds && p.Up && p.Serving != "" {
			return p.Serving, true
		}
	}
	return "", quorumLost(st) || st.Role == replica.Leader && st.Term > term // if this node was re-elected, waiting is useless: it opens its ports only after the old clients are disconnected
}
