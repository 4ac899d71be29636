package config

import "time"

// The values of Store.Clients.
const (
	ClientsMaster = "master" // only the master opens its client ports
	ClientsAll    = "all"    // every node accepts clients
)

// clientsKeys select the nodes that accept clients.
var clientsKeys = []Key{
	{Name: "store.clients", Flag: "clients", Env: "QUORATE_CLIENTS", XML: []string{pathReplicated + "@clients"},
		Type: "master or all", Default: ClientsMaster, set: words(func(t *target) *string { return &t.cfg.Store.Clients }, ClientsMaster, ClientsAll),
		Doc: "Nodes that accept clients. With `master`, only the master opens its client ports. With `all`, every node accepts clients and relays their requests to the master. " +
			"See [installation.md](../installation.md#clients-on-every-node). Quorate only."},
	{Name: "store.holdClients", Flag: "hold-clients", Env: "QUORATE_HOLD_CLIENTS", XML: []string{pathReplicated + "@holdClients"},
		Type: "duration", Default: "5s", set: duration(func(t *target) *time.Duration { return &t.cfg.Store.HoldClients }, 100*time.Millisecond, time.Hour),
		Doc: "How long a node with `clients=\"all\"` keeps its clients while it has no master. After this time, the node closes its connections and its client ports, so that the clients can use another node. Quorate only."},
	{Name: "store.drainDelay", Flag: "drain-delay", Env: "QUORATE_DRAIN_DELAY", XML: []string{pathReplicated + "@drainDelay"},
		Type: "duration", Default: "3s", set: duration(func(t *target) *time.Duration { return &t.cfg.Store.DrainDelay }, 0, time.Hour),
		Doc: "How long a node with `clients=\"all\"` keeps its client ports open after a drain or a stop has made `/readyz` fail. Set it to the time that your load balancer needs to notice the failure. " +
			"A node without clients does not wait, and a stop waits for at most a fifth of `broker.stopTimeout`. Quorate only."},
}
