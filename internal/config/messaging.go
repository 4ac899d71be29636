package config

import (
	"errors"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
)

// Messaging configures how the broker handles messages. Resource limits are in Usage.
type Messaging struct {
	Policies policy.Set

	// Virtual follows from useVirtualTopics and useMirroredQueues if the file has no <destinationInterceptors>.
	// Its Topics are exactly those in effect, so nil means none.
	Virtual policy.Virtual

	Destinations []Destination // created at startup

	SelectorCache SelectorCache
	separatorOff  bool

	Scheduler  bool
	NoDurables bool // durable subscriptions are refused
	MaxRepeat  int  // maximum repeats of a scheduled message; 0 means no limit

	MaxInflated int  // bytes of a compressed body after inflation
	Statistics  bool // the statisticsBrokerPlugin answers requests
	Advisories  bool
	UserIDs     bool // set JMSXUserID to the producer's user name

	PurgePeriod  time.Duration // between scans for inactive destinations; 0 disables them
	PurgeSweep   int           // destinations deleted per scan; 0 means no limit
	IdleDurables time.Duration // how long a durable subscription may have no consumer before it is deleted; 0 means no limit

	Stamp policy.Stamp // the timeStampingBrokerPlugin
	Force string       // forced delivery mode: persistent, nonPersistent, or empty to let producers choose

	AdviseAnonymous bool // anonymousProducerAdvisorySupport

	useVirtualTopics, useMirroredQueues bool

	selectorErrors []error
}

// SeparatorOff reports whether pathSeparator is "none", with which an operator confirms the removal of a path separator.
func (m *Messaging) SeparatorOff() bool { return m.separatorOff }

// SelectorError names the filters of composite destinations whose selectors are invalid, or is nil. Load
// accepts such a file, but no broker can run with it.
func (m *Messaging) SelectorError() error { return errors.Join(m.selectorErrors...) }
