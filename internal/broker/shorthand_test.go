package broker

import "context"

// The methods in this file shorten frequent calls of the tests.

// Nack returns d to its queue as a failed delivery. With cumulative, it also returns every earlier
// outstanding delivery. Each message is redelivered with a higher count, or is dead-lettered if it
// exceeds the redelivery limit. With tx, Nack takes effect at the commit.
func (s *Subscription) Nack(d *Delivery, cumulative bool, tx *Tx, done func(error)) {
	s.settleOne("nack", d, cumulative, Outcome{Result: Failed}, tx, done)
}

// Reject dead-letters d at once. If the destination's policy has a redelivery delay, Reject counts
// as a failed delivery instead.
func (s *Subscription) Reject(d *Delivery, done func(error)) {
	s.settleOne("reject", d, false, Outcome{Result: Rejected}, nil, done)
}

// Retry sends all dead letters of a queue back, as SendBack does, and returns how many it moved.
func (b *Broker) Retry(ctx context.Context, name string) (int, error) {
	c, err := b.SendBack(ctx, name, Selection{})
	return c.Done, err
}
