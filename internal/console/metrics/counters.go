package metrics

import (
	"slices"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// counters writes the node's counters since its process started, its disk space and its
// certificates.
func (p *page) counters(f model.Figures) {
	p.histogram("quorate_log_flush_seconds", "Duration of log flushes to this node's disk.", f.Flushes)
	p.histogram("quorate_log_commit_seconds", "Time until a majority had flushed the log entries that this node wrote as master.", f.Commits)
	p.single("quorate_elections_total", "Elections of a master that this node has seen.", float64(f.Elections))
	p.single("quorate_promotions_total", "Times that this node became master.", float64(f.Promotions))
	p.single("quorate_slow_master_transfers_total", "Times that this node transferred leadership because its disk was slow.", float64(f.SlowTransfers))
	p.single("quorate_promotion_failures_total", "Times that this node was elected and failed to start serving clients.", float64(f.Failures))
	p.single("quorate_without_master_seconds_total", "Total time without a master, as seen by this node.", f.Headless.Seconds())
	p.single("quorate_last_failover_seconds", "Duration of this node's last promotion, from the loss of the previous master until this node accepted clients.", f.Failover.Seconds())
	if f.MaxClients > 0 {
		p.single("quorate_connection_limit", "Client connections that the descriptor limit allows, for all connectors together.", float64(f.MaxClients))
	}
	if f.DiskSize >= 0 {
		p.single("quorate_disk_size_bytes", "Size of the disk that holds the store.", float64(f.DiskSize))
		p.single("quorate_disk_room_bytes", "Free space on the store's disk that is available for messages.", float64(f.DiskRoom))
	}
	each(p, "quorate_logins_total", "Successful logins. A console login is counted at most once an hour.", f.Logins, func(l *model.Logins) (labelSet, float64) {
		return labels("protocol", l.Protocol), float64(l.Accepted)
	})
	each(p, "quorate_login_failures_total", "Failed logins.", f.Logins, func(l *model.Logins) (labelSet, float64) {
		return labels("protocol", l.Protocol), float64(l.Failed)
	})
	each(p, "quorate_certificate_expiry_timestamp_seconds", "Expiry time of a TLS certificate of this node, in seconds since 1970.", earliestBySubject(f.Certificates), func(c *console.Certificate) (labelSet, float64) {
		return labels("subject", c.Subject), float64(c.Expires.Unix())
	})
}

// earliestBySubject returns, for each subject, the certificate that expires first. A subject may
// have one certificate for each key type.
func earliestBySubject(all []console.Certificate) []console.Certificate {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b console.Certificate) int { return a.Expires.Compare(b.Expires) })
	var out []console.Certificate
	for _, c := range all {
		if !slices.ContainsFunc(out, func(o console.Certificate) bool { return o.Subject == c.Subject }) {
			out = append(out, c)
		}
	}
	return out
}
