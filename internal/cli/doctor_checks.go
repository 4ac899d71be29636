package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/protection"
	"github.com/quorate/quorate/internal/storage/history"
)

// A check is one item of the production checklist.
type check struct {
	name, finds string
	run         func(*survey, found)
}

// found receives a finding. node is empty if it concerns the cluster.
type found func(node, problem, remedy string)

var checks = []check{
	{"master", "no master, or a node that is not ready", checkMaster},
	{"members", "a node that is missing, lags or could not take over", checkMembers},
	{"status", "the notes of cluster status, and blocked bridges", checkStatus},
	{"size", "too few nodes, or an even number", checkSize},
	{"machines", "nodes with the same host or the same file server", checkMachines},
	{"versions", "nodes with different versions", checkVersions},
	{"differences", "nodes with different settings, users or permissions", checkDifferences},
	{"reload", "files that are invalid, or edited but not in effect", eachNode(checkEdits)},
	{"settings", "settings that are ignored, misspelt or doubtful", eachNode(checkSettings)},
	{"logins", "clients need no login", eachNode(checkLogins)},
	{"permissions", "every user may use every destination", eachNode(checkPermissions)},
	{"tls", "ports without TLS that other machines can reach", eachNode(checkTLS)},
	{"token", "no security token", eachNode(checkToken)},
	{"secrets", "keys, tokens and passwords that every local user can read", eachNode(checkSecrets)},
	{"certificates", "certificates that expire within 30 days", eachNode(checkCertificates)},
	{"clocks", "clocks that differ by more than a second", checkClocks},
	{"network", "round trips from the master of more than 200 ms", eachNode(checkRoundTrips)},
	{"backups", "no backup, or an old one", checkBackups},
	{"standby", "a standby site that lags, or has been silent for a minute", checkStandby},
	{"leftovers", "directories with old messages that a node has set aside", eachNode(checkLeftovers)},
	{"disk", "a disk or a store limit that is nearly full", checkSpace},
	{"history", "a history that its limit or the disk has cut to less than half", checkHistory},
	{"memory", "less memory than one and a half times broker.memory", eachNode(checkMemory)},
	{"files", "a low limit of open files", eachNode(checkOpenFiles)},
}

// The thresholds. Those that the shipped alerts also have are equal to theirs, except that the doctor warns earlier of a certificate.
const (
	certificateNotice = 30 * 24 * time.Hour
	maxSkew           = time.Second
	maxRoundTrip      = 200 * time.Millisecond
	maxStandbyLag     = time.Minute
	minDiskPercent    = 10
	maxUsagePercent   = 85
	minOpenFiles      = 4096
)

// checkedSeparately lists the notes for which the doctor has a check with a remedy.
var checkedSeparately = []console.NoteCode{console.NoteConfigDiffers, console.NoteNoQuorum, console.NoteIneligible, console.NoteCertificateExpiry}

// eachNode runs a check on every node that has given its inspection.
func eachNode(run func(*patient, found)) func(*survey, found) {
	return func(s *survey, report found) {
		for _, p := range s.nodes {
			if p.inspection != nil {
				run(p, report)
			}
		}
	}
}

func checkExamined(s *survey, report found) {
	for _, p := range s.nodes {
		if p.err == nil {
			continue
		}
		remedy := "Run the command again, or run it on the machine of that node."
		if refusal, ok := errors.AsType[*console.Refusal](p.err); ok && refusal.Status == http.StatusForbidden {
			remedy = "Run the command on the machine of that node, or as a user with the role admin and all permissions."
		}
		report(p.name, "The node was not fully examined: "+p.err.Error(), remedy)
	}
}

func checkMaster(s *survey, report found) {
	if s.view.Master == "" && s.view.Site == nil {
		report("", "There is no master, so no client is served"+labelled(": ", s.view.Reason),
			fmt.Sprintf("Start the missing nodes, or restore their network. The cluster needs %d of its %d nodes.", s.view.Quorum, s.view.Replicas))
	}
	for _, p := range s.nodes {
		waitsForMaster := p.status != nil && p.status.Role == console.Electing && !p.status.Fault && s.view.Master == ""
		if p.status != nil && !p.status.Ready && !waitsForMaster {
			report(p.name, "The node is not ready"+labelled(": ", p.status.Reason), "If this lasts, read the node's log, and see docs/troubles.md.")
		}
	}
}

func checkMembers(s *survey, report found) {
	for _, m := range s.view.Members {
		switch fault := memberFault(m); {
		case m.Vacant:
			report(m.MemberName, "No node has joined as this member.", "Start the node with an empty store.")
		case m.Diverged, m.Damaged:
			report(m.MemberName, "The node "+fault+".", "Keep its store, check its disk, and see docs/recovery.md.")
		case !m.Up:
			report(m.MemberName, "The node "+fault+".", "Start it, or check its log and its network. If it is lost, see quorate cluster replace --help.")
		case fault != "":
			report(m.MemberName, "The node "+fault+".", "If this lasts, check its log, its disk and its network.")
		}
	}
}

func checkStatus(s *survey, report found) {
	for _, p := range s.nodes {
		if p.status == nil {
			continue
		}
		for code, note := range p.status.AllNotes() {
			if !slices.Contains(checkedSeparately, code) {
				report(p.name, "The node reports: "+note, "Unless the note names a remedy, see the node's log and docs/troubles.md.")
			}
		}
	}
	for _, b := range s.view.Bridges {
		for _, fault := range bridgeFaults([]console.Bridge{b}) {
			report("", "The master reports: "+fault+labelled(": ", b.Trouble), "Correct the bridge's login or its permissions: see docs/networks.md.")
		}
	}
}

func checkSize(s *survey, report found) {
	switch n := s.view.Replicas; {
	case s.view.Site != nil:
	case n < 3:
		report("", fmt.Sprintf("The number of nodes is %d, so the failure of one node stops the service.", n), "Run three nodes: see docs/operations.md.")
	case n%2 == 0:
		report("", fmt.Sprintf("The cluster has %d nodes, which tolerate no more failures than %d.", n, n-1), "Add or remove a node: see docs/operations.md.")
	}
}

// checkMachines compares addresses, because the host name and the disks of a container say nothing about its machine.
func checkMachines(s *survey, report found) {
	hosts, servers := map[string][]string{}, map[string][]string{}
	for _, m := range s.view.Members {
		host, _, _ := net.SplitHostPort(m.Address) // empty for a node that has never joined
		if net.ParseIP(host).IsLoopback() {
			host = "localhost"
		}
		host = strings.ToLower(host)
		hosts[host] = append(hosts[host], m.MemberName)
	}
	eachNode(func(p *patient, _ found) {
		servers[p.inspection.FileServer] = append(servers[p.inspection.FileServer], p.name)
	})(s, nil)
	for _, m := range s.view.Members {
		if host := sharedBy(m.MemberName, hosts); host != "" {
			report(m.MemberName, "These nodes share the host "+host+", so they fail together.", "Give each node its own machine and disk.")
		}
		if server := sharedBy(m.MemberName, servers); server != "" {
			report(m.MemberName, "These nodes keep their stores on the file server "+server+", so they fail together.", "Give each node its own local disk.")
		}
	}
}

// sharedBy returns the name of the group that has the node and others, or "".
func sharedBy(node string, groups map[string][]string) string {
	for name, nodes := range groups {
		if len(nodes) > 1 && slices.Contains(nodes, node) {
			return name
		}
	}
	return ""
}

func checkVersions(s *survey, report found) {
	for _, p := range s.nodes {
		if p.status != nil && p.status.Version != s.view.Version {
			report(p.name, fmt.Sprintf("The version is %s, but %s has %s.", p.status.Version, s.view.Node, s.view.Version), "Finish the upgrade, so that all nodes run one version.")
		}
	}
}

func checkDifferences(s *survey, report found) {
	for _, m := range s.view.ConfigMismatches {
		report(m.Node, fmt.Sprintf("The configuration differs from that of %s, so a failover changes the broker's behaviour: %s.", s.view.Node, strings.Join(m.Parts, ", ")),
			"Give all nodes the same files, and reload or restart them.")
	}
}

func checkEdits(p *patient, report found) {
	in := p.inspection
	if in.Unloadable != "" {
		report(p.name, "The node's files are invalid, so its next start may fail: "+in.Unloadable, "Correct them until quorate config check accepts them.")
	}
	if len(in.Pending.Changes) == 0 {
		return
	}
	remedy := "Review them with quorate config diff. Then run quorate config reload, or undo the edit."
	if in.Pending.Restart {
		remedy = "Review them with quorate config diff. Then restart the node, or undo the edit."
	}
	report(p.name, "The files have changes that are not in effect, such as: "+in.Pending.Changes[0].String(), remedy)
}

func checkSettings(p *patient, report found) {
	for _, warning := range p.inspection.Warnings {
		report(p.name, warning, "Correct or remove the setting.")
	}
}

func checkLogins(p *patient, report found) {
	if !p.inspection.Protections.Has(protection.Logins) {
		report(p.name, "Clients need no login.", "Add an authentication plugin without anonymous access: see docs/access.md.")
	}
}

func checkPermissions(p *patient, report found) {
	if !p.inspection.Protections.Has(protection.Permissions) {
		report(p.name, "Every client may read, write and delete every destination.", "Add an authorizationPlugin: see docs/access.md.")
	}
}

func checkTLS(p *patient, report found) {
	if ports := p.inspection.PlainPorts; len(ports) > 0 {
		report(p.name, "Passwords and messages cross the network unencrypted at "+strings.Join(ports, ", ")+".",
			"Give these ports TLS, bind them to 127.0.0.1, or remove them: see docs/access.md.")
	}
}

func checkToken(p *patient, report found) {
	if !p.inspection.Token && len(p.status.Members) > 1 {
		report(p.name, "There is no security token, with which a new or rebuilt node proves that it belongs to the cluster.",
			"Give all nodes the same securityToken: see docs/access.md.")
	}
}

func checkSecrets(p *patient, report found) {
	for _, file := range p.inspection.ExposedSecrets {
		report(p.name, "Every user of the machine can read the key, token or password in "+file+".", "Run chmod o-r on the file, and make sure that the node's user can still read it.")
	}
}

func checkLeftovers(p *patient, report found) {
	for _, dir := range p.inspection.SetAside {
		report(p.name, "The directory "+dir+" has messages that no erasure reaches, and that the cluster may lack.",
			"Retrieve the messages that you need as in docs/recovery.md, and then delete the directory. Keep it while the node is damaged.")
	}
}

func checkCertificates(p *patient, report found) {
	for _, c := range p.inspection.Certificates {
		if time.Until(c.Expires) < certificateNotice {
			report(p.name, fmt.Sprintf("The certificate of %s is valid only until %s.", cmp.Or(c.Subject, "this node"), formatTime(c.Expires)),
				"Replace its key store, with quorate renew if quorate init has made it. The node reads the new file without a restart.")
		}
	}
}

// checkClocks reports each node whose clock certainly differs from those of most other nodes.
func checkClocks(s *survey, report found) {
	timed := slices.DeleteFunc(slices.Clone(s.nodes), func(p *patient) bool { return p.backups == nil })
	for _, p := range timed {
		var skews []time.Duration
		for _, other := range timed {
			if skew := max(p.minAhead-other.maxAhead, other.minAhead-p.maxAhead); skew > maxSkew {
				skews = append(skews, skew)
			}
		}
		if 2*len(skews) >= len(timed) {
			report(p.name, fmt.Sprintf("The clock differs from those of other nodes by %v, so expiry and schedules shift at a failover.", slices.Min(skews).Round(time.Second)),
				"Synchronize the clocks with NTP.")
		}
	}
}

func checkRoundTrips(master *patient, report found) {
	for _, m := range master.status.Members {
		if took := time.Duration(master.inspection.RoundTrips[m.MemberName]) * time.Millisecond; took > timing.Timeout(maxRoundTrip) {
			report(m.MemberName, fmt.Sprintf("A round trip from the master takes %v, which slows confirmations and can cause needless elections.", took),
				"Check the network and the load of both machines, or move the nodes closer together.")
		}
	}
}

func checkBackups(s *survey, report found) {
	var latest *backup.Receipt
	var now time.Time
	for _, p := range s.nodes {
		if p.backups == nil { // the node may know a later backup, and it is reported as unexamined
			return
		}
		if own := p.backups.Latest; own != nil && own.Follows(latest) {
			latest, now = own, p.backups.Now
		}
	}
	switch {
	case s.view.Site != nil:
	case latest == nil:
		report("", "No backup has been made.", "Run quorate backup DIR, and schedule it: see docs/backup.md.")
	case now.Sub(latest.Time) > s.maxBackupAge:
		report("", "The latest backup is from "+formatTime(latest.Time)+labelled(", in ", latest.Location)+".", "Check the job that runs quorate backup.")
	}
}

func checkStandby(s *survey, report found) {
	const remedy = "Run quorate cluster status on the standby node to see the reason."
	if site := s.view.Site; site != nil && site.BehindMillis > maxStandbyLag.Milliseconds() {
		report(s.view.Node, "The standby site is more than a minute behind the primary site.", remedy)
	}
	var sites []string
	heard := map[string]bool{} // a site reads from one member at a time
	for _, p := range s.nodes {
		b := cmp.Or(p.backups, &api.Backups{})
		for _, r := range b.Readers {
			if name, ok := strings.CutPrefix(r.Name, "site "); ok {
				sites, heard[name] = append(sites, name), heard[name] || b.Now.Sub(r.LastContact) <= maxStandbyLag
			}
		}
	}
	for _, name := range sites {
		if !heard[name] {
			report("", "The standby node "+name+" has stopped replicating.", remedy)
		}
	}
}

func checkSpace(s *survey, report found) {
	for _, p := range s.nodes {
		if in := p.inspection; in != nil && in.DiskSize > 0 && model.Percent(in.DiskRoom, in.DiskSize) < minDiskPercent {
			report(p.name, fmt.Sprintf("The disk has %s of %s left for messages. When it is full, producers block.", size(in.DiskRoom), size(in.DiskSize)),
				"Consume or purge messages, or enlarge the disk.")
		}
		if p.overview == nil {
			continue
		}
		for i, l := range []api.Limit{p.overview.Store, p.overview.Temp} {
			if used := model.Percent(l.Used, l.Limit); used > maxUsagePercent {
				report("", fmt.Sprintf("Messages take %d%% of %s. At 100%%, producers block.", used, []string{"storeUsage", "tempUsage"}[i]), "Consume or purge messages, or raise the limit.")
			}
		}
	}
}

func checkHistory(s *survey, report found) {
	for _, p := range s.nodes {
		if p.status == nil || p.status.Store.History == nil {
			continue
		}
		h := p.status.Store.History
		problem := fmt.Sprintf("The history of consumed messages should cover %v, but reaches back only to %s, because ",
			time.Duration(h.RetentionMillis)*time.Millisecond, formatTime(h.Since))
		switch history.Shortage(h.ShortenedBy) {
		case history.ShortOfLimit:
			report(p.name, problem+"it has reached its limit of "+size(h.LimitBytes)+".",
				"Raise usage.historyLimit, or lower usage.history to the period that you need, and restart the node: see docs/management.md.")
		case history.ShortOfDisk:
			report(p.name, problem+"the disk had no space for it.", "Consume or purge messages, or enlarge the disk.")
		}
	}
}

func checkMemory(p *patient, report found) {
	if in := p.inspection; in.Memory > 0 && in.MemoryLimit*3/2 > in.Memory {
		report(p.name, fmt.Sprintf("broker.memory is %s, so the node can need %s, but it has only %s.", size(in.MemoryLimit), size(in.MemoryLimit*3/2), size(in.Memory)),
			"Give the node more memory, or lower QUORATE_MEMORY.")
	}
}

func checkOpenFiles(p *patient, report found) {
	in, clients := p.inspection, 0
	for _, c := range p.status.Connectors {
		clients += c.Connections
	}
	if in.OpenFilesLimit < minOpenFiles || model.Percent(int64(clients), int64(in.ConnectionLimit)) > maxUsagePercent {
		report(p.name, fmt.Sprintf("The limit of %d open files allows only %d clients.", in.OpenFilesLimit, in.ConnectionLimit), "Raise LimitNOFILE or ulimit -n, and restart the node.")
	}
}
