package metrics

import (
	"math"
	"slices"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/storage/history"
)

// roles lists all roles of a node. Each role has a sample, which is 1 for the current role.
var roles = []console.Role{console.Master, console.Slave, console.Electing, console.Founding, console.Failed, console.Stopping, console.Following}

// node writes the metrics that every node has: its role, the cluster state and the process
// statistics.
func (p *page) node(s *model.Session) {
	st := s.Status()
	each(p, "quorate_node_role", "1 for the node's current role, 0 for the other roles.", roles, func(r *console.Role) (labelSet, float64) {
		return labels("role", string(*r)), boolValue(st.Role == *r)
	})
	p.single("quorate_node_ready", "1 if the node is a serving master or follows one.", boolValue(st.Ready))
	p.single("quorate_cluster_term", "Term of the last election.", float64(st.Term))
	p.single("quorate_cluster_replicas", "Number of members of the cluster.", float64(st.Replicas))
	p.single("quorate_cluster_configured_replicas", "Number of nodes in this node's configuration.", float64(st.ConfiguredReplicas))
	p.single("quorate_cluster_quorum", "Number of nodes required for a quorum.", float64(st.Quorum))
	p.single("quorate_log_position", "Index of the last entry in this node's log.", float64(st.Position))
	p.single("quorate_log_committed", "Index of the last log entry known to be stored on a majority.", float64(st.Committed))
	p.single("quorate_log_applied", "Index of the last log entry that this node has applied.", float64(st.Applied))
	p.single("quorate_log_size_bytes", "Size of the log on disk.", float64(st.Store.LogBytes))
	p.single("quorate_index_size_bytes", "Size of the index on disk.", float64(st.Store.IndexBytes))
	p.single("quorate_index_retained_log_bytes", "Size of the log segments that the index retains for their message bodies. It is part of the size of the index.", float64(st.Store.RetainedLogBytes))
	if h := st.Store.History; h != nil {
		p.single("quorate_history_size_bytes", "Size of the history of consumed messages on disk.", float64(h.Bytes))
		p.single("quorate_history_start_timestamp_seconds", "Time from which this node has the history of consumed messages without a gap.", float64(h.Since.Unix()))
		each(p, "quorate_history_shortened", "1 if the size limit or a full disk has cut this node's history to less than half of usage.history.",
			[]history.Shortage{history.ShortOfLimit, history.ShortOfDisk}, func(cause *history.Shortage) (labelSet, float64) {
				return labels("cause", string(*cause)), boolValue(h.ShortenedBy == string(*cause))
			})
	}
	p.single("quorate_node_warnings", "Number of warnings in the node's status.", float64(len(st.Notes)))
	if st.Site != nil {
		behind := float64(st.Site.Behind)
		if st.Site.Unknown && behind == 0 {
			behind = math.NaN()
		}
		p.single("quorate_site_behind_entries", "Log entries by which this standby site lags behind the primary cluster; NaN if unknown.", behind)
		p.single("quorate_site_behind_seconds", "Time since the primary cluster committed the last entry that this standby site has.", float64(st.Site.BehindMillis)/1000)
	} else {
		p.backup(s.LatestBackup())
	}
	p.memory(s.Budget)
	p.integrity(&st)
	p.members(st)
	p.edges(st)
	p.connectors(st)
	p.bridges(st)
	process := model.ReadProcess()
	p.single("process_cpu_seconds_total", "User and system CPU time of the process.", process.CPU.Seconds())
	p.single("process_open_fds", "Open file descriptors.", float64(process.OpenFiles))
	p.single("process_max_fds", "Maximum number of open file descriptors.", float64(process.MaxFiles))
	p.single("process_start_time_seconds", "Start time of the process, in seconds since 1970.", float64(st.Started.UnixMilli())/1000)
	p.single("go_goroutines", "Number of goroutines.", float64(process.Goroutines))
	p.single("go_memstats_heap_inuse_bytes", "Memory used by heap objects.", float64(process.HeapUsed))
	p.single("go_memstats_heap_sys_bytes", "Memory that the heap has obtained from the operating system.", float64(process.HeapSystem))
}

func (p *page) memory(b *budget.Budget) {
	p.single("quorate_client_memory_limit_bytes", "Size of the node's budget for everything that grows with its clients.", float64(b.Size()))
	var used []sample
	for use := range budget.Uses {
		used = append(used, sample{labels("use", use.String()), float64(b.Used(use))})
	}
	p.metric("quorate_client_memory_used_bytes", "Part of the node's budget for clients that is in use, by purpose.", used)
}

func (p *page) backup(latest *backup.Receipt) {
	var at int64
	if latest != nil {
		at = latest.Time.Unix()
	}
	p.single("quorate_backup_timestamp_seconds", "Time of the cluster's latest full backup, whichever member made it; 0 before the first one. A standby site omits it.", float64(at))
}

func boolValue(b bool) float64 {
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
		{"quorate_member_up", "1 if this node has replication connections to the member.", func(m *console.Member) float64 { return boolValue(m.Up) }},
		{"quorate_member_diverged", "1 if the member has committed log entries that the master lacks.", func(m *console.Member) float64 { return boolValue(m.Diverged) }},
		{"quorate_member_preferred", "1 if the member is connected and is configured as the preferred master.", func(m *console.Member) float64 { return boolValue(m.Preferred) }},
		{"quorate_member_slow", "1 if the member's disk is much slower than those of the other members.", func(m *console.Member) float64 { return boolValue(m.Slow) }},
		{"quorate_member_config_differs", "1 if the member is connected, and its settings, users or permissions differ from this node's.", func(m *console.Member) float64 {
			return boolValue(slices.ContainsFunc(st.ConfigMismatches, func(c console.ConfigMismatch) bool { return c.Node == m.MemberName }))
		}},
		{"quorate_member_version_differs", "1 if the member is connected, and runs another version than this node.", func(m *console.Member) float64 { return boolValue(m.Version != "" && m.Version != st.Version) }},
		{"quorate_member_position", "Index of the last log entry that the member is known to have.", func(m *console.Member) float64 { return float64(m.Position) }},
		{"quorate_member_lag", "Log entries by which the member lags behind the master. Only the master's value is meaningful.", func(m *console.Member) float64 { return float64(m.Lag) }},
		{"quorate_member_lag_seconds", "Time since the member was last fully caught up. Only the master's value is meaningful.", func(m *console.Member) float64 { return float64(m.Late) / 1000 }},
		{"quorate_member_silent_seconds", "Time since the last contact with a member that is down.", func(m *console.Member) float64 { return float64(m.SilentFor) / 1000 }},
	} {
		each(p, c.name, c.help, st.Members, func(m *console.Member) (labelSet, float64) { return labels("member", m.MemberName), c.value(m) })
	}
}

// edges writes the client connections of the members that run with clients="all".
func (p *page) edges(st console.Status) {
	edges := slices.DeleteFunc(slices.Clone(st.Members), func(m console.Member) bool { return m.Edge == "" })
	for _, c := range []struct {
		name, help string
		value      func(*console.Member) float64
	}{
		{"quorate_member_connections", "Client connections that the member holds. Only for members that accept clients as slaves.", func(m *console.Member) float64 { return float64(m.Connections) }},
		{"quorate_member_accepting", "1 if the member accepts new clients, 0 if it is drained or its client ports are closed. Only for members that accept clients as slaves.",
			func(m *console.Member) float64 { return boolValue(m.Edge == console.EdgeAccepting) }},
	} {
		each(p, c.name, c.help, edges, func(m *console.Member) (labelSet, float64) { return labels("member", m.MemberName), c.value(m) })
	}
}

func (p *page) connectors(st console.Status) {
	for _, c := range []struct {
		name, help string
		value      func(*console.Connector) float64
	}{
		{"quorate_connector_connections", "Open connections of a transport connector.", func(c *console.Connector) float64 { return float64(c.Connections) }},
		{"quorate_connector_refused_total", "Connections rejected by the connection limit.", func(c *console.Connector) float64 { return float64(c.Refused) }},
		{"quorate_connector_faults_total", "Connections closed because the client sent invalid data.", func(c *console.Connector) float64 { return float64(c.Faults) }},
	} {
		each(p, c.name, c.help, st.Connectors, func(o *console.Connector) (labelSet, float64) { return labels("connector", o.Name), c.value(o) })
	}
}

func (p *page) bridges(st console.Status) {
	for _, c := range []struct {
		name, help string
		value      func(*console.Bridge) float64
	}{
		{"quorate_bridge_up", "1 if the bridge to the remote broker is connected.", func(b *console.Bridge) float64 { return boolValue(b.Connected) }},
		{"quorate_bridge_forwarded_total", "Messages forwarded to the remote broker and confirmed by it.", func(b *console.Bridge) float64 { return float64(b.Forwarded) }},
		{"quorate_bridge_fetched_total", "Messages received from the remote broker.", func(b *console.Bridge) float64 { return float64(b.Fetched) }},
	} {
		each(p, c.name, c.help, st.Bridges, func(b *console.Bridge) (labelSet, float64) {
			return labels("connector", b.Connector, "remote", b.URL), c.value(b)
		})
	}
}
