package config

// A Destination is a destination name or pattern in the file.
type Destination struct {
	Kind Kind
	Name string
	Line int
}

// Virtual configures virtual topics, composite destinations and mirrored queues. Without
// <destinationInterceptors>, it follows from useVirtualTopics and useMirroredQueues.
type Virtual struct {
	Topics     []VirtualTopic
	Composites []Composite
	Mirror     *Mirror // the last one

	EarlierMirrors []Mirror

	ConsumerDemand bool // useVirtualDestSubs
	QueueDemand    bool // useVirtualDestSubsOnCreation
}

// A VirtualTopic is a topic whose messages are copied to the queues named Prefix + topic name +
// Postfix.
type VirtualTopic struct {
	Name          string // pattern of the topics
	Prefix        string // "*" is the consumer's name
	Postfix       string
	SelectorAware bool
	Local         bool // do not copy messages that came from another broker
	Original      bool // copies name the topic as their original destination
	Line          int  // 0 for the default virtual topic
	Stage         int  // number of its <virtualDestinationInterceptor>, from 0
}

// A Composite is a queue or topic that forwards its messages to other destinations.
type Composite struct {
	Kind        Kind
	Name        string // may be a pattern
	Forward     []Forward
	ForwardOnly bool // the composite destination itself keeps no messages
	Unmatched   bool // it keeps exactly those that match no filter; overrides ForwardOnly
	Line        int
	Stage       int // as in VirtualTopic
}

// A Forward is one target of a Composite.
type Forward struct {
	Destination
	Selector string // syntax not yet checked; empty matches every message
}

// A Mirror copies every message of a queue to the topic named Prefix + queue name + Postfix.
type Mirror struct {
	Prefix, Postfix string
	Line            int // 0 if enabled by useMirroredQueues
	Stage           int // that of the preceding <virtualDestinationInterceptor>; -1 if it precedes them all
}
