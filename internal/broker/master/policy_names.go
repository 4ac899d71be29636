package master

import "github.com/quorate/quorate/internal/broker/policy"

// These names serve only protocol/bridge/retry_test.go. Use package policy instead.
type (
	Entry     = policy.Entry
	Virtual   = policy.Virtual
	Composite = policy.Composite
	Forward   = policy.Forward
)

// DefaultPolicy is policy.Default.
func DefaultPolicy() policy.Policy { return policy.Default() }
