package broker

// PolicyPrefetch returns the prefetch limit that the destination policy sets for a subscription. It
// is for protocols whose clients always send a prefetch, and so cannot ask for the default. A
// result of 0 means that the consumer pulls each message. For a list of destinations, the policy of
// the first one applies.
func (c *Conn) PolicyPrefetch(spec *Spec) int {
	if c.edge != nil {
		return query[int](c, "PolicyPrefetch", withoutValues([]Spec{*spec})[0])
	}
	d := c.r.dotted(spec.Destination)
	if all, err := d.Split(); err == nil { // Subscribe reports the error
		d = all[0]
	}
	switch p := c.r.policy(d); {
	case spec.Browser:
		return p.QueueBrowserPrefetch
	case spec.durable():
		return p.DurableTopicPrefetch
	case d.Kind.IsTopic():
		return p.TopicPrefetch
	default:
		return p.QueuePrefetch
	}
}
