package config

import (
	"regexp"
	"time"
)

// Messaging configures how the broker handles messages. Resource limits are in Usage.
type Messaging struct {
	Policies      []Policy // in file order; only one match applies
	DefaultPolicy *Policy  // applies if no policy matches; nil means the defaults

	Redeliveries      []Redelivery // entries of the redeliveryPlugin, matched like the policies
	DefaultRedelivery *Redelivery
	DropExceeded      int // line of sendToDlqIfMaxRetriesExceeded="false"; 0 if not set
	DropUnmatched     int // line of fallbackToDeadLetter="false"; 0 if not set
	Drop              Drop

	Destinations []Destination // created at startup
	Virtual      Virtual

	SelectorCache  SelectorCache
	PathSeparators string // each of these characters in a destination's name becomes a dot
	separatorOff   bool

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

	Stamp Stamp
	Force string // forced delivery mode: persistent, nonPersistent, or empty to let producers choose

	AdviseAnonymous bool // anonymousProducerAdvisorySupport

	useVirtualTopics, useMirroredQueues bool

	interceptors map[Destination]HeaderInterceptor // by the kind and pattern of their policy
}

// Drop configures the discardingDLQBrokerPlugin, which discards the dead-lettered messages of some
// destinations.
type Drop struct {
	All        bool
	TempQueues bool
	TempTopics bool
	Only       []*regexp.Regexp // matched against whole destination names
	Line       int              // 0: there is no such plugin
}

// Stamp is the timeStampingBrokerPlugin.
type Stamp struct {
	On         bool
	FutureOnly bool
	ZeroTTL    time.Duration // time to live for messages that have none; 0 means no expiry
	MaxTTL     time.Duration // 0 means no limit
	Network    bool          // messages from other brokers are stamped, too
}

// SeparatorOff reports whether pathSeparator is "none", with which an operator confirms the removal of a path separator.
func (m *Messaging) SeparatorOff() bool { return m.separatorOff }
