package metrics

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/histogram"
)

// figures writes what a node has counted since its process began.
func (p *page) counters(f model.Figures) {
	p.histogram("quorate_log_flush_seconds", "Time that a flush of the log to this node's disk took.", f.Flushes)
	p.histogram("quorate_log_commit_seconds", "Time until a majority had flushed what this node wrote as the master.", f.Commits)
	p.single("quorate_elections_total", "Masters that this node has seen elected.", float64(f.Elections))
	p.single("quorate_promotions_total", "Times that this node became the master.", float64(f.Promotions))
	p.single("quorate_promotion_failures_total", "Times that this node was elected and could not serve.", float64(f.Failures))
	p.single("quorate_without_master_seconds_total", "Time without a master, as this node saw it.", f.Headless.Seconds())
	p.single("quorate_last_failover_seconds", "Time from the loss of the last master until this node accepted clients in its place.", f.Failover.Seconds())
	if f.DiskSize >= 0 {
		p.single("quorate_disk_size_bytes", "Bytes of the disk that has the store.", float64(f.DiskSize))
		p.single("quorate_disk_room_bytes", "Bytes of that disk that clients may still fill.", float64(f.DiskRoom))
	}
	each(p, "quorate_logins_total", "Logins that were right; one of the console counts once an hour.", f.Logins, func(l *model.Logins) (string, float64) {
		return labels("protocol", l.Protocol), float64(l.Accepted)
	})
	each(p, "quorate_login_failures_total", "Logins that were refused.", f.Logins, func(l *model.Logins) (string, float64) {
		return labels("protocol", l.Protocol), float64(l.Failed)
	})
	each(p, "quorate_certificate_expiry_timestamp_seconds", "When a certificate of this node ends, in seconds since 1970.", earliestBySubject(f.Certificates), func(c *model.Certificate) (string, float64) {
		return labels("subject", c.Subject), float64(c.Expires.Unix())
	})
}

// first returns the certificate of each subject that ends first: there may be one for each kind of key.
func earliestBySubject(all []model.Certificate) []model.Certificate {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b model.Certificate) int { return a.Expires.Compare(b.Expires) })
	var out []model.Certificate
	for _, c := range all {
		if !slices.ContainsFunc(out, func(o model.Certificate) bool { return o.Subject == c.Subject }) {
			out = append(out, c)
		}
	}
	return out
}

// each writes a metric with a sample for each element of a list, which has labels of its own. Without any there is no metric.
func each[E any](p *page, name, help string, list []E, sample func(*E) (label string, value float64)) {
	if len(list) > 0 {
		p.begin(name, help)
	}
	for i := range list {
		label, v := sample(&list[i])
		p.sample(name, p.label+","+label, v)
	}
}

func (p *page) histogram(name, help string, c histogram.Counts) {
	p.head(name, help, "histogram")
	for i, bound := range histogram.Bounds {
		p.sample(name+"_bucket", p.label+`,le="`+seconds(bound)+`"`, float64(c.Up[i]))
	}
	p.sample(name+"_bucket", p.label+`,le="+Inf"`, float64(c.Count))
	p.sample(name+"_sum", p.label, c.Sum.Seconds())
	p.sample(name+"_count", p.label, float64(c.Count))
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'g', -1, 64) }
