package broker

import "github.com/quorate/quorate/message"

// Create creates the queues and topics that a client names, unless they exist. A name with wildcards
// creates nothing. Create may block until the log has a new queue.
func (c *Conn) Create(d message.Destination) error {
	const op = "create"
	if err := c.MayCreate(d); err != nil {
		return err
	}
	return c.eachCreatable(op, d, func(one message.Destination) (err error) {
		if err = checkName(op, one); err != nil {
			return err
		}
		if one.Kind == message.Topic {
			_, err = c.r.topic(op, one)
		} else {
			_, err = c.r.queue(c.ctx, op, one)
		}
		return err
	})
}

// CreateForProducer creates the destinations that the first message of a new producer would create, with
// the same permissions. to may be zero. It may block until the log has a new queue.
func (c *Conn) CreateForProducer(to message.Destination) error {
	const op = "produce"
	if to.IsZero() {
		return nil
	}
	if err := c.MayProduce(to); err != nil {
		return err
	}
	return c.eachCreatable(op, to, func(one message.Destination) error {
		b := router{r: c.r, rt: new(route), from: c}
		return b.one(c.ctx, op, one, nil)
	})
}

// eachCreatable calls create for each part of d that is an ordinary queue or topic.
func (c *Conn) eachCreatable(op string, d message.Destination, create func(message.Destination) error) error {
	if err := c.usable(op); err != nil {
		return err
	}
	list, err := c.r.dotted(d).Split()
	if err != nil {
		return &Error{Kind: KindInvalidDestination, Op: op, Err: err}
	}
	for _, one := range list {
		if one.Kind.IsTemp() || isPattern(one.Name) || isAdvisory(one) || c.r.managesJobs(one) {
			continue
		}
		if err := create(one); err != nil {
			return err
		}
	}
	return nil
}
