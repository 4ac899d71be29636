package jolokia

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/storage/store"
)

var serviceSources = []source{
	{keys: keys(property{"service", "Health"}), beans: func(v *view, yield func(bean) bool) {
		yield(bean{v.self.with("service", "Health"), &healthClass, nil})
	}},
	{keys: keys(property{"service", "JobScheduler"}, property{"name", "JMS"}), beans: func(v *view, yield func(bean) bool) {
		if v.b != nil {
			yield(bean{v.self.with("service", "JobScheduler", "name", "JMS"), &schedulerClass, nil})
		}
	}},
	{keys: keys(property{"service", "PersistenceAdapter"}, property{"instanceName", ""}), beans: func(v *view, yield func(bean) bool) {
		if v.b != nil {
			yield(bean{v.adapterName(), &adapterClass, nil})
		}
	}},
	{keys: keys(property{"service", "PersistenceAdapter"}, property{"instanceName", ""}, property{"view", "Replication"}), beans: func(v *view, yield func(bean) bool) {
		if v.s.Facts().Replicated { // a slave has this MBean too
			n := v.adapterName()
			yield(bean{n.with("view", "Replication"), &replicationClass, nil})
		}
	}},
	{keys: keys(property{"transactionType", "RecoveredXaTransaction"}, property{"xid", ""}), beans: func(v *view, yield func(bean) bool) {
		all, _ := v.s.Transactions() // empty on a slave
		for i := range all {
			if t := &all[i]; t.State == "" && !yield(bean{v.self.with("transactionType", "RecoveredXaTransaction", "xid", t.Name), &transactionClass, t}) {
				return
			}
		}
	}},
}

func (v *view) adapterName() name {
	return v.self.with("service", "PersistenceAdapter", "instanceName", "LevelDB["+v.st.Store.Directory+"]")
}

var connectorClass = class{java: "org.apache.activemq.broker.jmx.ConnectorView", attributes: []attribute{
	attrOf("ConnectionCount", kindInt, "Number of open connections.", func(c *console.Connector) any { return c.Connections }),
	attrOf("Started", kindBool, "Whether the port is open.", func(c *console.Connector) any { return c.Open }),
	attrOf("StatisticsEnabled", kindBool, "Whether connections are counted. Always true.", func(*console.Connector) any { return true }),
	attrOf("UpdateClusterClients", kindBool, "Whether clients receive the addresses of the nodes. Always true.", func(*console.Connector) any { return true }),
	attrOf("RebalanceClusterClients", kindBool, "Always false: only the master serves clients.", func(*console.Connector) any { return false }),
	attrOf("UpdateClusterClientsOnRemove", kindBool, "Whether clients receive the addresses of the nodes when one is removed. Always true.", func(*console.Connector) any { return true }),
	attrOf("UpdateClusterFilter", kindText, "Always empty.", func(*console.Connector) any { return nil }),
	attrOf("AllowLinkStealingEnabled", kindBool, "Whether a new connection can take over the client id of an existing connection.", func(*console.Connector) any { return false }),
}, operations: []operation{
	{"resetStatistics", nil, kindVoid, "Does nothing.", func(*view, any, []any) (any, error) { return nil, nil }},
	{"connectionCount", nil, kindInt, "Number of open connections.", func(_ *view, of any, _ []any) (any, error) { return of.(*console.Connector).Connections, nil }},
}}

// status returns the health status in ActiveMQ's format. Health checks expect "Good".
func (v *view) status() string {
	all := v.s.Warnings()
	if len(all) == 0 {
		return "Good"
	}
	words := make([]string, len(all))
	for i, w := range all {
		words[i] = w.ID + ": " + w.Message
	}
	return "Getting Worried {" + strings.Join(words, " , ") + " }"
}

func (v *view) health() []any {
	rows := []any{}
	for _, w := range v.s.Warnings() {
		rows = append(rows, healthRow(&w))
	}
	return rows
}

func healthRow(w *model.Warning) object {
	return object{{"healthId", w.ID}, {"level", "WARNING"}, {"message", w.Message}, {"resource", w.Resource}}
}

// healthTable returns the warnings nested by id, level, message and resource, which is Jolokia's
// encoding of a table with these keys. It assumes that warnings with the same id are adjacent in
// the list.
func (v *view) healthTable() object {
	table := object{}
	for _, w := range v.s.Warnings() {
		if len(table) == 0 || table[len(table)-1].name != w.ID {
			table = append(table, field{w.ID, object{{"WARNING", object{}}}})
		}
		level := &table[len(table)-1].value.(object)[0]
		level.value = append(level.value.(object), field{w.Message, object{{w.Resource, healthRow(&w)}}})
	}
	return table
}

var healthClass = class{java: "org.apache.activemq.broker.jmx.HealthView", attributes: []attribute{
	nodeAttr("CurrentStatus", kindText, "Good, or a list of the warnings.", func(v *view) any { return v.status() }),
}, operations: []operation{
	{"health", nil, kindTable, "Returns the warnings as a table.", func(v *view, _ any, _ []any) (any, error) { return v.healthTable(), nil }},
	{"healthList", nil, "java.util.List", "Returns the warnings as a list.", func(v *view, _ any, _ []any) (any, error) { return v.health(), nil }},
	{"healthStatus", nil, kindText, "Returns Good, or a list of the warnings.", func(v *view, _ any, _ []any) (any, error) { return v.status(), nil }},
}}

var adapterClass = class{java: "org.apache.activemq.leveldb.LevelDBStoreView", attributes: []attribute{
	nodeAttr("IndexDirectory", kindText, "Directory of the index.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("LogDirectory", kindText, "Directory of the log.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("LogSize", kindLong, "Size of the log, in bytes.", func(v *view) any { return v.st.Store.LogBytes }),
	nodeAttr("Size", kindLong, "Size of the log and the index, in bytes.", func(v *view) any { return v.st.Store.LogBytes + v.st.Store.IndexBytes }),
	nodeAttr("Name", kindText, "Name of the store.", func(v *view) any { return "LevelDB[" + v.st.Store.Directory + "]" }),
	nodeAttr("Sync", kindBool, "Whether messages are flushed to disk before they are confirmed. Always true.", func(*view) any { return true }),
	nodeAttr("VerifyChecksums", kindBool, "Whether checksums are verified. Always true.", func(*view) any { return true }),
}}

// nodeRole maps a role to the names that ActiveMQ's replicated LevelDB store uses.
func nodeRole(r console.Role) string {
	switch r {
	case console.Master, console.Slave:
		return string(r)
	}
	return "electing"
}

var replicationClass = class{java: "org.apache.activemq.leveldb.replicated.ReplicatedLevelDBStoreView", attributes: []attribute{
	nodeAttr("ZkAddress", kindText, "Address of the ZooKeeper ensemble.", func(v *view) any { return v.s.Facts().ZKAddress }),
	nodeAttr("ZkPath", kindText, "ZooKeeper path of the cluster.", func(v *view) any { return v.s.Facts().ZKPath }),
	nodeAttr("ZkSessionTimeout", kindText, "ZooKeeper session timeout.", func(v *view) any { return v.s.Facts().ZKSession.String() }),
	nodeAttr("Bind", kindText, "Listen address for replication connections.", func(v *view) any { return "tcp://" + v.s.Facts().Bind }),
	nodeAttr("Replicas", kindInt, "Number of nodes in the cluster.", func(v *view) any { return v.st.Replicas }),
	nodeAttr("Sync", kindText, "Durability level at which a message is confirmed.", func(v *view) any { return v.s.Facts().Sync }),
	nodeAttr("Directory", kindText, "Directory of the store.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("NodeId", kindText, "Name of this node.", func(v *view) any { return v.st.Node }),
	nodeAttr("NodeRole", kindText, "Role of this node: master, slave or electing.", func(v *view) any { return nodeRole(v.st.Role) }),
	nodeAttr("Status", kindText, "Replication status.", func(v *view) any { return replicationStatus(&v.st) }),
	nodeAttr("Position", "java.lang.Long", "Index of the last entry in this node's log.", func(v *view) any { return v.st.Position }),
	nodeAttr("PositionDate", "java.lang.Long", "Always null.", func(*view) any { return nil }),
	nodeAttr("Slaves", kindRows, "The slaves, as the master sees them.", func(v *view) any {
		rows := []any{}
		if v.st.Role != console.Master {
			return rows
		}
		for _, m := range v.st.Members {
			if m.MemberName != v.st.Node && !m.Vacant {
				rows = append(rows, object{{"nodeId", m.MemberName}, {"remoteAddress", m.Address}, {"attached", m.Up && !m.Learning}, {"position", m.Position}})
			}
		}
		return rows
	}),
}}

// replicationStatus describes a node's state in the style of ActiveMQ's replicated LevelDB store.
func replicationStatus(st *console.Status) string {
	switch st.Role {
	case console.Master:
		attached, attaching := 0, 0
		for _, m := range st.Members {
			switch {
			case m.MemberName == st.Node || !m.Up:
			case m.Learning:
				attaching++
			default:
				attached++
			}
		}
		return fmt.Sprintf("%d of %d slaves attached, %d attaching", attached, st.Replicas-1, attaching)
	case console.Slave:
		if st.Ready {
			return "Attached"
		}
		return "Attaching to master: " + st.Master
	}
	return st.Reason
}

// formatJobTime formats a time as ActiveMQ's scheduler does, without milliseconds.
func formatJobTime(millis int64) string { return time.UnixMilli(millis).Format(time.DateTime) }

// jobs returns up to limit scheduled messages that are due between from and to, in the format of
// ActiveMQ's scheduler. A zero time means no bound.
func (v *view) jobs(from, to time.Time, limit int) (object, error) {
	table := object{}
	after := store.JobPos{}
	if !from.IsZero() {
		after = store.JobPos{Due: from.UnixMilli() - 1, ID: 1<<64 - 1}
	}
	for limit > 0 {
		page, err := v.b.Jobs(after, min(limit, 1000))
		if err != nil || len(page) == 0 {
			return table, err
		}
		for i := range page {
			j := &page[i]
			if !to.IsZero() && j.At.Due > to.UnixMilli() {
				return table, nil
			}
			table = append(table, field{j.ID, object{{"jobId", j.ID}, {"cronEntry", j.Asked.Cron}, {"start", formatJobTime(j.Message.Timestamp)}, {"delay", j.Asked.Delay},
				{"next", formatJobTime(j.At.Due)}, {"period", j.Asked.Period}, {"repeat", j.Left}, {"destinationName", j.Message.Destination.String()}}})
			after = j.At
		}
		limit -= len(page)
	}
	return table, nil
}

const maxJobs = 10_000

// parseTimeRange parses a range of due times. If args is not empty, both times are required,
// because an empty time would select all jobs. Due times are displayed without milliseconds, so the
// end of the range is extended to the end of its second.
func parseTimeRange(args []any) (from, to time.Time, err error) {
	for i, at := range []*time.Time{&from, &to}[:len(args)] {
		if *at, err = time.ParseInLocation(time.DateTime, stringArg(args[i]), time.Local); err != nil {
			return from, to, fmt.Errorf("%w: %q must be a time such as 2026-01-31 17:30:00", model.ErrBad, stringArg(args[i]))
		}
	}
	if len(args) > 0 {
		to = to.Add(time.Second - time.Millisecond)
	}
	return from, to, nil
}

// removeJobs removes the scheduled messages that are due in a time range, or all of them if args is
// empty.
func (v *view) removeJobs(args []any) (any, error) {
	from, to, err := parseTimeRange(args)
	if err != nil {
		return nil, err
	}
	return nil, v.s.RemoveJobs(v.ctx, from, to)
}

var (
	startArg = argument{"start", kindText}
	endArg   = argument{"finish", kindText}
)

var schedulerClass = class{java: "org.apache.activemq.broker.jmx.JobSchedulerView", attributes: []attribute{
	{"ScheduledMessageCount", kindInt, "Number of scheduled messages.", func(v *view, _ any) (any, error) { return v.b.Usage().Jobs, nil }},
	{"DelayedMessageCount", kindInt, "Number of scheduled messages.", func(v *view, _ any) (any, error) { return v.b.Usage().Jobs, nil }},
	{"NextScheduleTime", kindText, "Due time of the next scheduled message.", func(v *view, _ any) (any, error) {
		next, err := v.jobs(time.Time{}, time.Time{}, 1)
		if err != nil || len(next) == 0 {
			return nil, err
		}
		at, _ := next[0].value.(object).get("next")
		return at, nil
	}},
	{"AllJobs", kindTable, "All scheduled messages.", func(v *view, _ any) (any, error) { return v.jobs(time.Time{}, time.Time{}, maxJobs) }},
	{"NextScheduleJobs", kindTable, "The next scheduled message.", func(v *view, _ any) (any, error) { return v.jobs(time.Time{}, time.Time{}, 1) }},
}, operations: []operation{
	{"removeJob", []argument{{"jobId", kindText}}, kindVoid, "Removes a scheduled message.", func(v *view, _ any, args []any) (any, error) {
		err := v.s.RemoveJob(v.ctx, stringArg(args[0]))
		if broker.KindOf(err) == broker.KindNotFound { // the job may have been delivered after the script listed it
			err = nil
		}
		return nil, err
	}},
	{"removeAllJobs", nil, kindVoid, "Removes all scheduled messages.", func(v *view, _ any, args []any) (any, error) { return v.removeJobs(args) }},
	{"removeAllJobs", []argument{startArg, endArg}, kindVoid, "Removes the scheduled messages that are due in a time range.", func(v *view, _ any, args []any) (any, error) { return v.removeJobs(args) }},
	{"removeAllJobsAtScheduledTime", []argument{{"time", kindText}}, kindVoid, "Removes the scheduled messages that are due at a time.", func(v *view, _ any, args []any) (any, error) {
		return v.removeJobs([]any{args[0], args[0]})
	}},
	{"getAllJobs", []argument{startArg, endArg}, kindTable, "Returns the scheduled messages that are due in a time range.", func(v *view, _ any, args []any) (any, error) {
		from, to, err := parseTimeRange(args)
		if err != nil {
			return nil, err
		}
		return v.jobs(from, to, maxJobs)
	}},
}}

// xid splits an XA branch name into format id, global id and branch qualifier. The last two are in
// hex.
func xid(t *console.Transaction) []string { return strings.SplitN(t.Name+"::", ":", 4) }

func unhex(text string) []byte {
	raw, _ := hex.DecodeString(text) // package model produced the text, so it is valid
	return raw
}

var transactionClass = class{java: "org.apache.activemq.broker.jmx.RecoveredXATransactionView", attributes: []attribute{
	attrOf("FormatId", kindInt, "Format id of the XID.", func(t *console.Transaction) any { n, _ := strconv.Atoi(xid(t)[0]); return n }),
	attrOf("GlobalTransactionId", kindBytes, "Global transaction id of the XID.", func(t *console.Transaction) any { return unhex(xid(t)[1]) }),
	attrOf("BranchQualifier", kindBytes, "Branch qualifier of the XID.", func(t *console.Transaction) any { return unhex(xid(t)[2]) }),
}, operations: []operation{
	{"heuristicCommit", nil, kindVoid, "Commits the branch.", func(v *view, of any, _ []any) (any, error) {
		return nil, v.s.EndTransaction(v.ctx, of.(*console.Transaction).Name, true)
	}},
	{"heuristicRollback", nil, kindVoid, "Rolls the branch back.", func(v *view, of any, _ []any) (any, error) {
		return nil, v.s.EndTransaction(v.ctx, of.(*console.Transaction).Name, false)
	}},
}}
