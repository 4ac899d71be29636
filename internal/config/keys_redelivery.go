package config

import (
	"math"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

// redeliveryKeys are the attributes of a redeliveryPolicy. Each overrides the policy key whose name
// has the same last part.
var redeliveryKeys = []Key{
	onRedelivery("maximumRedeliveries", "number", "6", integer(func(t *target) *int { return &t.redelivery.Max }, -1, math.MaxInt32),
		"Number of redeliveries before a message is dead-lettered. -1 means no limit."),
	onRedelivery("initialRedeliveryDelay", "duration", "1s", redeliveryDuration(func(r *policy.Redelivery) *time.Duration { return &r.Delay }),
		"Delay before the first redelivery."),
	onRedelivery("redeliveryDelay", "duration", "1s", redeliveryDuration(func(r *policy.Redelivery) *time.Duration { return &r.Next }),
		"Delay before each later redelivery, if `useExponentialBackOff` is not set."),
	onRedelivery("useExponentialBackOff", "true or false", "false", boolean(func(t *target) *bool { return &t.exponential }),
		"Whether the delay grows by `backOffMultiplier` with each redelivery."),
	onRedelivery("backOffMultiplier", "factor", "5", factor(func(t *target) *float64 { return &t.redelivery.BackOff }, 0, 1000),
		"Factor by which the delay grows. With 1 or less, the delay does not grow."),
	onRedelivery("maximumRedeliveryDelay", "duration", "-1", redeliveryDuration(func(r *policy.Redelivery) *time.Duration { return &r.MaxDelay }),
		"Maximum delay that the back-off reaches. -1 means no limit."),
}

func onRedelivery(name, kind, def string, set setter, doc string) Key {
	return Key{Name: "redelivery." + name, XML: []string{pathRedelivery + "@" + name}, Type: kind, Default: def, set: set, Doc: doc}
}

func redeliveryDuration(field func(*policy.Redelivery) *time.Duration) setter {
	return minusOneAsZero(duration(func(t *target) *time.Duration { return field(t.redelivery) }, 0, maxPolicyDuration))
}
