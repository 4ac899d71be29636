package broker

import "github.com/quorate/quorate/message"

// stamp returns a copy of m with the configured delivery mode, and with its times corrected as by
// ActiveMQ's timeStampingBrokerPlugin. A message without a timestamp is not corrected, because its
// sender disabled timestamps. Neither is a dead letter, or a message from another broker unless
// Stamp.Network is set.
func (r *master) stamp(m *message.Message) *message.Message {
	c := *m
	switch r.cfg.Force {
	case AlwaysPersistent:
		c.Persistent = true
	case NeverPersistent:
		c.Persistent = false
	}
	apply := func(s Stamp) {
		if s.On && m.Timestamp > 0 && !isDeadLetter(m) && (s.Network || local(m, nil)) {
			s.times(&c, r.now())
		}
	}
	apply(r.cfg.Stamp)
	for _, s := range r.rules().Policies.interceptor(m.Destination).Stamps {
		apply(s)
	}
	return &c
}

// times sets the timestamp to now, and moves the expiration accordingly.
func (s *Stamp) times(m *message.Message, now int64) {
	life := s.ZeroTTL.Milliseconds()
	if m.Expiration > 0 {
		life = m.Expiration - m.Timestamp
	}
	if longest := s.MaxTTL.Milliseconds(); longest > 0 && life > longest {
		life = longest
	}
	expires := now + life
	if s.FutureOnly && expires <= m.Expiration {
		return
	}
	if life > 0 {
		m.Expiration = expires
	}
	m.Timestamp = now
}
