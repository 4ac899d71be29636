package metrics

import (
	"math"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
)

// roles are those that a node can have: each has a sample, 1 for the one that it has.
var roles = []console.Role{console.Master, console.Slave, console.Electing, console.Founding, console.Failed, console.Stopping, console.Following}

// node writes what every node knows: of itself, of the cluster and of its process.
func (p *page) node(s *model.Session) {
	st := s.Status()
	p.begin("quorate_node_role", "1 for the role that the node has.")
	for _, r := range roles {
		p.sample("quorate_node_role", p.label+","+labels("role", string(r)), flag(st.Role == r))
	}
	p.single("quorate_node_ready", "1 if the node serves, or follows a master that does.", flag(st.Ready))
	p.single("quorate_cluster_term", "Term of the last election.", float64(st.Term))
	p.single("quorate_cluster_replicas", "Nodes that the cluster has.", float64(st.Replicas))
	p.single("quorate_cluster_configured_replicas", "Nodes in the configuration of this node.", float64(st.ConfiguredReplicas))
	p.single("quorate_cluster_quorum", "Nodes that have to be there.", float64(st.Quorum))
	p.single("quorate_log_position", "Last entry of this node's log.", float64(st.Position))
	p.single("quorate_log_committed", "Last entry that a majority holds, as far as this node knows.", float64(st.Committed))
	p.single("quorate_log_applied", "Last entry that this node has applied.", float64(st.Applied))
	p.single("quorate_log_size_bytes", "Bytes of the log.", float64(st.Store.LogBytes))
	p.single("quorate_index_size_bytes", "Bytes of the index.", float64(st.Store.IndexBytes))
	p.single("quorate_node_warnings", "Things that an operator should look at.", float64(len(st.Notes)))
	if st.Site != nil {
		behind := float64(st.Site.Behind)
		if st.Site.Unknown && behind == 0 {
			behind = math.NaN()
		}
		p.single("quorate_site_behind_entries", "Entries that this node lacks of the cluster that it follows; NaN if that is unknown.", behind)
		p.single("quorate_site_behind_seconds", "Time since the cluster that this node follows had committed what is here.", float64(st.Site.BehindMillis)/1000)
	}
	p.members(st)
	p.connectors(st)
	p.bridges(st)
	process := model.ReadProcess()
	p.single("process_cpu_seconds_total", "Processor time of the process.", process.CPU.Seconds())
	p.single("process_open_fds", "Open files.", float64(process.OpenFiles))
	p.single("process_max_fds", "Files that may be open.", float64(process.MaxFiles))
	p.single("process_start_time_seconds", "When the process began, in seconds since 1970.", float64(st.Started.UnixMilli())/1000)
	p.single("go_goroutines", "Goroutines.", float64(process.Goroutines))
	p.single("go_memstats_heap_inuse_bytes", "Bytes of objects in memory.", float64(process.HeapUsed))
	p.single("go_memstats_heap_sys_bytes", "Memory that the heap has from the system.", float64(process.HeapSystem))
}

func flag(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (p *page) members(st console.Status) {
	for _, c := range []struct {
		name, help string
		value      func(*console.Member) float64
	}{
		{"quorate_member_up", "1 if this node has links to the member.", func(m *console.Member) float64 { return flag(m.Up) }},
		{"quorate_member_position", "Last entry that the member is known to hold.", func(m *console.Member) float64 { return float64(m.Position) }},
		{"quorate_member_lag", "Entries that the member is behind the master, as the master knows.", func(m *console.Member) float64 { return float64(m.Lag) }},
		{"quorate_member_lag_seconds", "Time since the member had all that the master had, as the master knows.", func(m *console.Member) float64 { return float64(m.Late) / 1000 }},
		{"quorate_member_silent_seconds", "Time since the member was heard, while it is not up.", func(m *console.Member) float64 { return float64(m.SilentFor) / 1000 }},
	} {
		each(p, c.name, c.help, st.Members, func(m *console.Member) (string, float64) { return labels("member", m.Seat), c.value(m) })
	}
}

func (p *page) connectors(st console.Status) {
	for _, c := range []struct {
		name, help string
		value      func(*console.Connector) float64
	}{
		{"quorate_connector_connections", "Connections of a port for clients.", func(c *console.Connector) float64 { return float64(c.Connections) }},
		{"quorate_connector_refused_total", "Connections that found no place at a port.", func(c *console.Connector) float64 { return float64(c.Refused) }},
		{"quorate_connector_faults_total", "Connections that ended because of what the client sent.", func(c *console.Connector) float64 { return float64(c.Faults) }},
	} {
		each(p, c.name, c.help, st.Connectors, func(o *console.Connector) (string, float64) { return labels("connector", o.Name), c.value(o) })
	}
}

func (p *page) bridges(st console.Status) {
	for _, c := range []struct {
		name, help string
		value      func(*console.Bridge) float64
	}{
		{"quorate_bridge_up", "1 if the bridge to another broker is connected.", func(b *console.Bridge) float64 { return flag(b.Connected) }},
		{"quorate_bridge_forwarded_total", "Messages that the other broker has confirmed.", func(b *console.Bridge) float64 { return float64(b.Forwarded) }},
		{"quorate_bridge_fetched_total", "Messages that came from the other broker.", func(b *console.Bridge) float64 { return float64(b.Fetched) }},
	} {
		each(p, c.name, c.help, st.Bridges, func(b *console.Bridge) (string, float64) {
			return labels("connector", b.Connector, "remote", b.URL), c.value(b)
		})
	}
}
