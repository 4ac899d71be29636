package node

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/mqtt"
	"github.com/quorate/quorate/replica"
)

// A master tells the other nodes where it serves clients. So the master before it can tell its own clients of MQTT 5 where to go, and
// only once there is somebody.

// referralPatience is how long a master that goes waits for the next one to serve.
const referralTimeout = time.Second

// devicesOf returns the clients of MQTT on a connector.
func (r *master) mqttClientsOf(cfg config.Connector) *mqtt.Clients {
	if r.mqttClients == nil {
		r.mqttClients = make(map[string]*mqtt.Clients)
	}
	if r.mqttClients[cfg.Name] == nil {
		r.mqttClients[cfg.Name] = new(mqtt.Clients)
	}
	return r.mqttClients[cfg.Name]
}

// where returns what the other nodes are told: the URL of each connector by its name, empty where it is not certain.
func (r *master) servingURLs() string {
	urls := map[string]string{}
	for _, c := range r.connectors {
		urls[c.cfg.Name] = ""
		if a := clientAddress(c.cfg, c.server.Addr().String(), r.n.replica.Address(), r.n.cfg.Store.Hostname); a != "" {
			urls[c.cfg.Name] = c.cfg.URLScheme() + "://" + a
		}
	}
	text, err := json.Marshal(urls)
	if err != nil {
		r.n.log.Error("The other nodes are not told where clients are served", "error", err)
	}
	return string(text)
}

// clientsReach returns the address at which clients of a connector reach this node, "" where that is not certain: the one that it is
// bound to, or with updateClusterClients the name of this node.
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

// local reports whether a host is only reached from this machine.
func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// seeOff tells clients of MQTT 5 on a connector where to go before it is closed. The others see that it is.
func (r *master) referMQTTClients(c *connector) {
	mqttClients := r.mqttClients[c.cfg.Name]
	if mqttClients == nil || !mqttClients.Leave() {
		return
	}
	st := r.n.replica.Status()
	if r.n.effectiveStoreConfig(st.Table).Replicas == 1 {
		mqttClients.Refer(mqtt.Referral{Alone: true})
		return
	}
	urls := map[string]string{}
	if text := r.awaitSuccessorURLs(); text != "" {
		if err := json.Unmarshal([]byte(text), &urls); err != nil {
			r.n.log.Warn("The next master does not say where it serves clients", "error", err)
		}
	}
	to, ok := strings.CutPrefix(urls[c.cfg.Name], c.cfg.URLScheme()+"://")
	if !ok {
		to = ""
	}
	mqttClients.Refer(mqtt.Referral{To: to})
}

// hurry returns a context that is done as soon as the reign ends. Clients of other protocols on a port of MQTT do not wait until its clients
// are told where to go.
func (r *master) untilDemotion(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(r.demotion, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// successor waits until the next master serves clients, and returns what it says of that; "" if there is none soon, or if it is of an
// earlier version.
func (r *master) awaitSuccessorURLs() string {
	late := time.NewTimer(referralTimeout)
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

// next returns what the master after a term says of where it serves clients. known is false while there may soon be one that says more.
func successorURLs(st replica.Status, term uint64) (where string, known bool) {
	for _, p := range st.Peers {
		if p.Up && p.Role == replica.Leader && p.Term > term && (p.Serving != "" || p.Reads == 0) {
			return p.Serving, true
		}
	}
	return "", quorumLost(st) || st.Role == replica.Leader && st.Term > term // this node itself is the next one, and cannot serve before its clients have gone
}
