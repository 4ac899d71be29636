package metrics

import (
	"cmp"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// integrity writes the results of the scrubber, of repairs and of verifications.
func (p *page) integrity(st *console.Status) {
	i := &st.Integrity
	age := func(t time.Time) float64 {
		return time.Since(cmp.Or(t, i.Since, st.Started)).Round(time.Second).Seconds()
	}
	p.single("quorate_scrub_age_seconds", "Time since the node last finished reading all its files. Before that, the time since it began.", age(i.Scrubbed))
	p.single("quorate_scrub_damaged_files", "Damaged files that the last complete scrub found, up to 10.", float64(len(i.ScrubDamaged)))
	p.single("quorate_store_damaged", "1 if the node has damaged data that is not repaired yet.", boolValue(st.Damage.Problem != ""))
	p.single("quorate_store_repairs_total", "Damaged files that the node has repaired since it started.", float64(st.Damage.Repairs))
	p.single("quorate_store_lost_bodies", "Pending message bodies of which no node has a good copy.", float64(st.Damage.Lost))
	if st.Site == nil {
		p.single("quorate_verification_age_seconds", "Time since the replicas were last found equal or different. Before that, the time since the node began to check its store.",
			age(cmp.Or(i.Verification, &console.Verification{}).Time))
		p.single("quorate_verification_different", "1 if the replicas were different when they were last compared.", boolValue(i.Differs()))
	}
}
