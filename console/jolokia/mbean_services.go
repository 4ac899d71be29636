package jolokia

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/store"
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
		if v.s.Facts().Replicated { // also while it is a slave
			n := v.adapterName()
			yield(bean{n.with("view", "Replication"), &replicationClass, nil})
		}
	}},
	{keys: keys(property{"transactionType", "RecoveredXaTransaction"}, property{"xid", ""}), beans: func(v *view, yield func(bean) bool) {
		all, _ := v.s.Transactions() // none on a slave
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
	attrOf("ConnectionCount", kindInt, "Connections.", func(c *console.Connector) any { return c.Connections }),
	attrOf("Started", kindBool, "The port is open.", func(c *console.Connector) any { return c.Open }),
	attrOf("StatisticsEnabled", kindBool, "Connections are counted.", func(*console.Connector) any { return true }),
	attrOf("UpdateClusterClients", kindBool, "Clients are told where the nodes are.", func(*console.Connector) any { return true }),
	attrOf("RebalanceClusterClients", kindBool, "Clients are sent to other nodes: only the master serves.", func(*console.Connector) any { return false }),
	attrOf("UpdateClusterClientsOnRemove", kindBool, "Clients are told where the nodes are.", func(*console.Connector) any { return true }),
	attrOf("UpdateClusterFilter", kindText, "Always empty.", func(*console.Connector) any { return nil }),
	attrOf("AllowLinkStealingEnabled", kindBool, "A client takes its id from an older connection.", func(*console.Connector) any { return false }),
}, operations: []operation{
	{"resetStatistics", nil, kindVoid, "There are none to reset.", func(*view, any, []any) (any, error) { return nil, nil }},
	{"connectionCount", nil, kindInt, "Connections.", func(_ *view, of any, _ []any) (any, error) { return of.(*console.Connector).Connections, nil }},
}}

// status is what health checks look for: "Good".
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

// healthTable has the same by id, level, message and resource, as Jolokia writes a table with these keys. Warnings of one id
// follow each other.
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
	nodeAttr("CurrentStatus", kindText, "Good, or what is wrong.", func(v *view) any { return v.status() }),
}, operations: []operation{
	{"health", nil, kindTable, "What is wrong.", func(v *view, _ any, _ []any) (any, error) { return v.healthTable(), nil }},
	{"healthList", nil, "java.util.List", "What is wrong.", func(v *view, _ any, _ []any) (any, error) { return v.health(), nil }},
	{"healthStatus", nil, kindText, "Good, or what is wrong.", func(v *view, _ any, _ []any) (any, error) { return v.status(), nil }},
}}

var adapterClass = class{java: "org.apache.activemq.leveldb.LevelDBStoreView", attributes: []attribute{
	nodeAttr("IndexDirectory", kindText, "Directory of the index.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("LogDirectory", kindText, "Directory of the log.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("LogSize", kindLong, "Bytes of the log.", func(v *view) any { return v.st.Store.LogBytes }),
	nodeAttr("Size", kindLong, "Bytes of log and index.", func(v *view) any { return v.st.Store.LogBytes + v.st.Store.IndexBytes }),
	nodeAttr("Name", kindText, "Name of the store.", func(v *view) any { return "LevelDB[" + v.st.Store.Directory + "]" }),
	nodeAttr("Sync", kindBool, "A message is confirmed when it is on disk.", func(*view) any { return true }),
	nodeAttr("VerifyChecksums", kindBool, "Checksums are verified.", func(*view) any { return true }),
}}

// nodeRole is a role in the words of the replicated LevelDB store.
func nodeRole(r console.Role) string {
	switch r {
	case console.Master, console.Slave:
		return string(r)
	}
	return "electing"
}

var replicationClass = class{java: "org.apache.activemq.leveldb.replicated.ReplicatedLevelDBStoreView", attributes: []attribute{
	nodeAttr("ZkAddress", kindText, "Where the nodes meet.", func(v *view) any { return v.s.Facts().ZKAddress }),
	nodeAttr("ZkPath", kindText, "Where in ZooKeeper's tree.", func(v *view) any { return v.s.Facts().ZKPath }),
	nodeAttr("ZkSessionTimeout", kindText, "Timeout of the session.", func(v *view) any { return v.s.Facts().ZKSession.String() }),
	nodeAttr("Bind", kindText, "Where links are accepted.", func(v *view) any { return "tcp://" + v.s.Facts().Bind }),
	nodeAttr("Replicas", kindInt, "Nodes of the cluster.", func(v *view) any { return v.st.Replicas }),
	nodeAttr("Sync", kindText, "When a message is confirmed.", func(v *view) any { return v.s.Facts().Sync }),
	nodeAttr("Directory", kindText, "Directory of the store.", func(v *view) any { return v.st.Store.Directory }),
	nodeAttr("NodeId", kindText, "This node.", func(v *view) any { return v.st.Node }),
	nodeAttr("NodeRole", kindText, "master, slave or electing.", func(v *view) any { return nodeRole(v.st.Role) }),
	nodeAttr("Status", kindText, "What it does.", func(v *view) any { return replicationStatus(&v.st) }),
	nodeAttr("Position", "java.lang.Long", "End of its log.", func(v *view) any { return v.st.Position }),
	nodeAttr("PositionDate", "java.lang.Long", "When that came: not known.", func(*view) any { return nil }),
	nodeAttr("Slaves", kindRows, "The slaves, as the master sees them.", func(v *view) any {
		rows := []any{}
		if v.st.Role != console.Master {
			return rows
		}
		for _, m := range v.st.Members {
			if m.Seat != v.st.Node && !m.Vacant {
				rows = append(rows, object{{"nodeId", m.Seat}, {"remoteAddress", m.Address}, {"attached", m.Up && !m.Learning}, {"position", m.Position}})
			}
		}
		return rows
	}),
}}

// replicationStatus tells in the old store's manner what a node does.
func replicationStatus(st *console.Status) string {
	switch st.Role {
	case console.Master:
		attached, attaching := 0, 0
		for _, m := range st.Members {
			switch {
			case m.Seat == st.Node || !m.Up:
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

// clock writes a time as the scheduler does, without the milliseconds.
func formatJobTime(millis int64) string { return time.UnixMilli(millis).Format(time.DateTime) }

// jobs returns messages that wait for their time, as the scheduler shows them.
func (v *view) jobs(from, to time.Time, limit int) (object, error) {
	table := object{}
	after := store.JobPos{}
	if !from.IsZero() {
		after = store.JobPos{Due: from.UnixMilli() - 1, ID: 1<<64 - 1}
	}
	for len(table) < limit {
		page, err := v.b.Jobs(after, min(limit-len(table), 1000))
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
	}
	return table, nil
}

const maxJobs = 10_000

// times reads from when to when something is due. Neither may be missing: that would mean all. The last second belongs to it
// as a whole, since a job that is due within it is shown with no more than that.
func parseTimeRange(args []any) (from, to time.Time, err error) {
	for i, at := range []*time.Time{&from, &to}[:len(args)] {
		if *at, err = time.ParseInLocation(time.DateTime, stringArg(args[i]), time.Local); err != nil {
			return from, to, fmt.Errorf("%w: %q: want a time such as 2026-01-31 17:30:00", model.ErrBad, stringArg(args[i]))
		}
	}
	if len(args) > 0 {
		to = to.Add(time.Second - time.Millisecond)
	}
	return from, to, nil
}

// removeJobs removes those that are due in a time.
func (v *view) removeJobs(args []any) (any, error) {
	from, to, err := parseTimeRange(args)
	if err != nil {
		return nil, err
	}
	for {
		page, err := v.jobs(from, to, 1000)
		if err != nil || len(page) == 0 {
			return nil, err
		}
		for _, j := range page {
			if err := v.s.RemoveJob(v.ctx, j.name); err != nil && broker.KindOf(err) != broker.KindNotFound {
				return nil, err
			}
		}
	}
}

var (
	startArg = argument{"start", kindText}
	endArg   = argument{"finish", kindText}
)

var schedulerClass = class{java: "org.apache.activemq.broker.jmx.JobSchedulerView", attributes: []attribute{
	{"ScheduledMessageCount", kindInt, "Messages that wait for their time.", func(v *view, _ any) (any, error) { return v.b.Usage().Jobs, nil }},
	{"DelayedMessageCount", kindInt, "Messages that wait for their time.", func(v *view, _ any) (any, error) { return v.b.Usage().Jobs, nil }},
	{"NextScheduleTime", kindText, "When the next one is due.", func(v *view, _ any) (any, error) {
		next, err := v.jobs(time.Time{}, time.Time{}, 1)
		if err != nil || len(next) == 0 {
			return nil, err
		}
		at, _ := next[0].value.(object).get("next")
		return at, nil
	}},
	{"AllJobs", kindTable, "All of them.", func(v *view, _ any) (any, error) { return v.jobs(time.Time{}, time.Time{}, maxJobs) }},
	{"NextScheduleJobs", kindTable, "The next one.", func(v *view, _ any) (any, error) { return v.jobs(time.Time{}, time.Time{}, 1) }},
}, operations: []operation{
	{"removeJob", []argument{{"jobId", kindText}}, kindVoid, "Removes one.", func(v *view, _ any, args []any) (any, error) {
		err := v.s.RemoveJob(v.ctx, stringArg(args[0]))
		if broker.KindOf(err) == broker.KindNotFound { // it was delivered since the script has seen it
			err = nil
		}
		return nil, err
	}},
	{"removeAllJobs", nil, kindVoid, "Removes all.", func(v *view, _ any, args []any) (any, error) { return v.removeJobs(args) }},
	{"removeAllJobs", []argument{startArg, endArg}, kindVoid, "Removes those that are due in a time.", func(v *view, _ any, args []any) (any, error) { return v.removeJobs(args) }},
	{"removeAllJobsAtScheduledTime", []argument{{"time", kindText}}, kindVoid, "Removes those that are due at a time.", func(v *view, _ any, args []any) (any, error) {
		return v.removeJobs([]any{args[0], args[0]})
	}},
	{"getAllJobs", []argument{startArg, endArg}, kindTable, "Those that are due in a time.", func(v *view, _ any, args []any) (any, error) {
		from, to, err := parseTimeRange(args)
		if err != nil {
			return nil, err
		}
		return v.jobs(from, to, maxJobs)
	}},
}}

// xid returns the parts of a branch's name: format, global and branch identifier, the last two in hex.
func xid(t *console.Transaction) []string { return strings.SplitN(t.Name+"::", ":", 4) }

func unhex(text string) []any {
	raw, _ := hex.DecodeString(text) // the model has written it
	return signed(raw)
}

var transactionClass = class{java: "org.apache.activemq.broker.jmx.RecoveredXATransactionView", attributes: []attribute{
	attrOf("FormatId", kindInt, "Format of the names.", func(t *console.Transaction) any { n, _ := strconv.Atoi(xid(t)[0]); return n }),
	attrOf("GlobalTransactionId", kindBytes, "Name of the transaction.", func(t *console.Transaction) any { return unhex(xid(t)[1]) }),
	attrOf("BranchQualifier", kindBytes, "Name of the branch.", func(t *console.Transaction) any { return unhex(xid(t)[2]) }),
}, operations: []operation{
	{"heuristicCommit", nil, kindVoid, "Commits the branch.", func(v *view, of any, _ []any) (any, error) {
		return nil, v.s.EndTransaction(v.ctx, of.(*console.Transaction).Name, true)
	}},
	{"heuristicRollback", nil, kindVoid, "Rolls the branch back.", func(v *view, of any, _ []any) (any, error) {
		return nil, v.s.EndTransaction(v.ctx, of.(*console.Transaction).Name, false)
	}},
}}
