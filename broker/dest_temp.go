package broker

import (
	"context"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
)

// maxTemps is how many temporary destinations one connection may have.
const maxTemps = 10000

func (c *Conn) countTemps() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.temps)
}

// TempDestination makes a temporary queue or topic. It is memory of the master
// only [S17] and ends with the connection. Every connection may send to it,
// only this one may consume. An empty name gets a unique one; a name that this
// connection has already gives the same destination again.
func (c *Conn) TempDestination(kind message.Kind, name string) (message.Destination, error) {
	const op = "create temporary destination"
	if err := c.usable(op); err != nil {
		return message.Destination{}, err
	}
	if !kind.IsTemp() {
		return message.Destination{}, errorf(KindInvalidArgument, op, "%v is not a temporary kind", kind)
	}
	if err := c.may(access.Create, message.Destination{Kind: kind, Name: name}); err != nil {
		return message.Destination{}, err
	}
	if name == "" {
		name = c.r.name("ID:")
	}
	d := message.Destination{Kind: kind, Name: name}
	if err := checkName(op, d); err != nil {
		return d, err
	}
	c.r.countCreators()
	dir := &c.r.directory
	dir.mu.Lock()
	defer dir.mu.Unlock()
	if x := dir.temps[d]; x != nil {
		if !c.is(tempOwner(x)) {
			return d, errorf(KindInUse, op, "%s belongs to another connection", d)
		}
		return d, nil
	}
	if n := c.countTemps(); n >= maxTemps {
		return d, errorf(KindResourceLimit, op, "%s would be one too many: a connection may have %d temporary destinations, and has %d", d, maxTemps, n)
	}
	taken, err := c.r.chargeDestination(op, d, c.creator())
	if err != nil {
		return d, err
	}
	if !own(c, &c.mu.temps, d) {
		dir.resources.release(&taken)
		return d, c.usable(op)
	}
	if kind == message.TempTopic {
		t := c.r.newTopic(d)
		t.owner, t.charge = c.main, taken
		dir.temps[d] = t
	} else {
		b := c.r.mailbox(d, 0, nil)
		b.owner, b.charge = c.main, taken
		dir.temps[d] = b
	}
	if dir.tempCame != nil {
		close(dir.tempCame)
		dir.tempCame = nil
	}
	c.r.observe(Event{Kind: DestinationAdded, Destination: d, Conn: c.main})
	return d, nil
}

// awaitTemp waits until a temporary destination is there, for Config.TempGrace after the
// reign began: its owner may make it again as soon as it has found the new master.
func (r *reign) awaitTemp(ctx context.Context, d message.Destination) {
	left := r.cfg.TempGrace - time.Since(r.began)
	if left <= 0 {
		return
	}
	t := time.NewTimer(left)
	defer t.Stop()
	for {
		came := r.directory.withoutTemp(d)
		if came == nil {
			return
		}
		select {
		case <-came:
		case <-t.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// withoutTemp returns nil if a temporary destination is there, else a channel that is
// closed when the next one comes.
func (dir *directory) withoutTemp(d message.Destination) <-chan struct{} {
	dir.mu.Lock()
	defer dir.mu.Unlock()
	if dir.temps[d] != nil {
		return nil
	}
	if dir.tempCame == nil {
		dir.tempCame = make(chan struct{})
	}
	return dir.tempCame
}

func tempOwner(x any) *Conn {
	switch x := x.(type) {
	case *mailbox:
		return x.owner
	case *topic:
		return x.owner
	}
	return nil
}

// DeleteTemp deletes a temporary destination of this connection. One with consumers is
// refused with KindInUse [JMS 1.1 §4.4.3], one that does not exist is deleted already.
func (c *Conn) DeleteTemp(d message.Destination) error {
	const op = "delete temporary destination"
	if n := c.r.consumersOfTemp(d); n > 0 {
		return errorf(KindInUse, op, "%s has %d consumers", d, n)
	}
	c.mu.Lock()
	_, mine := c.mu.temps[d]
	delete(c.mu.temps, d)
	c.mu.Unlock()
	if !mine && c.r.directory.withoutTemp(d) != nil {
		return nil
	}
	if !mine {
		return errorf(KindInvalidDestination, op, "%s is not this connection's", d)
	}
	c.r.deleteTemp(d)
	return nil
}

// consumersOfTemp returns how many consumers a temporary destination has.
func (r *reign) consumersOfTemp(d message.Destination) int64 {
	r.directory.mu.RLock()
	defer r.directory.mu.RUnlock()
	switch x := r.directory.temps[d].(type) {
	case *mailbox:
		return x.stats.consumers.Load()
	case *topic:
		return x.stats.consumers.Load()
	}
	return 0
}

func (r *reign) deleteTemp(d message.Destination) {
	r.directory.mu.Lock()
	x := r.directory.temps[d]
	delete(r.directory.temps, d)
	r.directory.mu.Unlock()
	switch x := x.(type) {
	case *mailbox:
		r.directory.resources.release(&x.charge)
		x.end(ReasonTemporaryDeleted)
	case *topic:
		r.directory.resources.release(&x.charge)
	}
	r.observe(Event{Kind: DestinationRemoved, Destination: d})
}
