package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

// policyText returns the key for a text attribute of individualDeadLetterStrategy.
func policyText(name, def string, field func(*policy.Policy) *string, doc string) Key {
	k := Key{Name: name, XML: []string{pathIndividual + "@" + name}, Type: "text", Default: def, Doc: doc,
		set: text(func(t *target) *string { return field(t.policy) })}
	if def == "" {
		k.Without = "nothing"
	}
	return onPolicy(k)
}

func policySize[T int | int64](name, def string, lo int64, field func(*policy.Policy) *T, doc string) Key {
	return onPolicy(Key{Name: name, Type: "size", Default: def, Doc: doc,
		set: size(func(t *target) *T { return field(t.policy) }, lo, tib)})
}

// inverted returns a setter for a boolean attribute that is the negation of its field.
func inverted(field func(*policy.Policy) *bool) setter {
	return func(t *target, s string) (string, error) {
		b, err := parseBool(s)
		if err != nil {
			return "", err
		}
		*field(t.policy) = !b
		return "", nil
	}
}

// recordImplied records that the current element also sets the named attribute.
func (t *target) recordImplied(name string) { t.said[name] = t.line }

func setDeadLetterStrategy(t *target, element string) (string, error) {
	t.policy.DeadLetter.Kind = policy.DeadLetterKind(strings.TrimSuffix(element, "DeadLetterStrategy"))
	return "", nil
}

func setDeadLetterQueue(t *target, s string) (string, error) {
	name, err := bareName(s, Queue)
	if err != nil {
		return "", err
	}
	t.policy.DeadLetter.Queue = name
	return "", nil
}

func setOverflow(t *target, s string) (string, error) {
	for _, w := range []policy.Overflow{policy.OverflowReject, policy.OverflowDropOldest} {
		if strings.EqualFold(strings.TrimSpace(s), string(w)) {
			t.policy.Overflow = w
			return "", nil
		}
	}
	return "", fmt.Errorf("%q is not one of reject, dropOldest", s)
}

func setProcessNonPersistent(t *target, s string) (string, error) {
	keep := &t.policy.DeadLetter.ProcessNonPersistent
	switch all, err := parseBool(s); {
	case strings.EqualFold(strings.TrimSpace(s), string(policy.KeepFailed)):
		*keep = policy.KeepFailed
	case err != nil:
		return "", fmt.Errorf("%q is not one of true, false, failed", s)
	case all:
		*keep = policy.KeepAll
	default:
		*keep = policy.KeepNone
	}
	return "", nil
}

// setRecovery sets the recovery policy and ActiveMQ's default size or duration for it.
func setRecovery(t *target, element string) (string, error) {
	t.policy.Recovery = policy.Recovery(element)
	switch element {
	case recoverCount:
		t.policy.RecoverySize = 100
		t.recordImplied("recoverySize")
	case recoverBytes:
		t.policy.RecoverySize = 64 * kib
		t.recordImplied("recoverySize")
	case recoverTimed:
		t.policy.RecoveryTime = time.Minute
		t.recordImplied("recoverDuration")
	}
	return "", nil
}

func setSlowConsumerStrategy(t *target, element string) (string, error) {
	t.policy.Slow.Abort = true
	if element == "abortSlowAckConsumerStrategy" {
		t.policy.Slow.MaxSinceAck = 30 * time.Second
		t.recordImplied("maxTimeSinceLastAck")
	}
	return "", nil
}

// setPendingRate sets the prefetch multiplier. If s is the name of the strategy's element,
// ActiveMQ's default of 0.5 applies.
func setPendingRate(t *target, s string) (string, error) {
	if s == "prefetchRatePendingMessageLimitStrategy" {
		s = "0.5"
	}
	return factor(func(t *target) *float64 { return &t.policy.PendingRate }, 0, 1e6)(t, s)
}
