package web

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
)

const (
	readerIdleTimeout = 10 * time.Minute // after which a reader that has a client id ends
	maxReaders        = 1000
)

// errBusy says that another request uses the same client id at this moment.
var errBusy = errors.New("another request receives with the same client id")

// A reader is a connection of the broker that receives messages for requests. With a client id it stays
// between them, so that a topic's messages wait.
type reader struct {
	closed chan struct{}
	once   sync.Once

	mu   sync.Mutex
	conn *broker.Conn // nil while it logs in

	grant string // of the login that connected it, see grantOf

	busy chan struct{} // holds a token while a request uses it
	subs map[subscriptionKey]*broker.Subscription
	idle *time.Timer
}

type subscriptionKey struct {
	to       message.Destination
	selector string
}

// box returns where the message of a subscription waits for a request: each has one at a time, and those
// of one client id must not take the place from each other.
func deliverySlot(s *broker.Subscription) chan *broker.Delivery {
	return s.Value().(chan *broker.Delivery)
}

// Deliver implements broker.Outlet: one message at a time is asked for.
func (r *reader) Deliver(d *broker.Delivery) {
	d.Written()
	select {
	case deliverySlot(d.Sub) <- d:
	default: // nobody asked for it: it goes back with the connection
	}
}

// Close implements broker.Outlet.
func (r *reader) Close(error) { r.once.Do(func() { close(r.closed) }) }

func newReader() *reader {
	return &reader{closed: make(chan struct{}), busy: make(chan struct{}, 1), subs: map[subscriptionKey]*broker.Subscription{}}
}

// connect logs in as the user of a request: one whom the broker knows has its own rights there. That may
// take as long as a directory does.
func (r *reader) connect(s *model.Session) error {
	b, err := s.Serving()
	if err != nil {
		return s.Elsewhere(err)
	}
	conn, err := b.Connect(broker.ConnInfo{Protocol: "http", User: s.User.Name, Password: s.User.Password, Remote: s.User.Source, Trusted: !s.User.OfBroker}, r)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.closed: // somebody has ended it meanwhile
		conn.Close()
		return broker.ErrNotMaster
	default:
		r.conn = conn
		return nil
	}
}

// receive waits for a message, nil if none comes. The caller acknowledges it.
func (r *reader) receive(ctx context.Context, subKey subscriptionKey, wait time.Duration) (*broker.Delivery, error) {
	sub := r.subs[subKey]
	if sub == nil {
		var err error
		spec := broker.Spec{Destination: subKey.to, Selector: subKey.selector, Pull: subKey.to.Kind == message.Queue, Prefetch: 1, Value: make(chan *broker.Delivery, 1)}
		if sub, err = r.conn.Subscribe(spec); err != nil {
			return nil, err
		}
		r.subs[subKey] = sub
	}
	got := deliverySlot(sub)
	select {
	case d := <-got: // it came after the last request
		return d, nil
	default:
	}
	none := make(chan struct{}, 1)
	if sub.Spec().Pull {
		if err := sub.Pull(wait, func() { none <- struct{}{} }); err != nil {
			return nil, err
		}
	}
	timer := time.NewTimer(wait + time.Second)
	defer timer.Stop()
	if !sub.Spec().Pull {
		timer.Reset(wait)
	}
	select {
	case d := <-got:
		return d, nil
	case <-none:
		return nil, nil
	case <-timer.C:
		return nil, nil
	case <-r.closed:
		return nil, broker.ErrNotMaster
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// abandon is called when the client of a request has gone before it had its message, which is d if that came. A topic goes on gathering
// for the next request of the client id; a message of a queue is for others.
func (r *reader) abandon(subKey subscriptionKey, d *broker.Delivery) {
	switch sub := r.subs[subKey]; {
	case sub == nil: // it could not subscribe
	case sub.Spec().Pull:
		delete(r.subs, subKey)
		sub.Close(nil)
	case d != nil:
		deliverySlot(sub) <- d // which is empty: one message at a time is not acknowledged
	}
}

// readers are those with client ids, by user and id.
type readers struct {
	mu  sync.Mutex
	all map[[2]string]*reader
}

// take returns the reader of a request, and what to call at its end: keep says that the request was served.
func (rs *readers) acquire(s *model.Session, client string) (r *reader, release func(keep bool), err error) {
	if client == "" {
		r = newReader()
		return r, func(bool) { r.conn.Close() }, r.connect(s)
	}
	key := [2]string{s.User.Name, client}
	r, fresh, err := rs.find(key, grantOf(s))
	if err != nil {
		return nil, nil, err
	}
	if fresh {
		if err := r.connect(s); err != nil {
			rs.drop(key, r)
			return nil, nil, err
		}
	}
	return r, func(keep bool) {
		if keep {
			r.idle.Reset(readerIdleTimeout)
		} else {
			rs.drop(key, r)
		}
		<-r.busy
	}, nil
}

// find returns the reader of a client id for one request. A fresh one has to connect, which others do not
// wait for.
func (rs *readers) find(key [2]string, grant string) (r *reader, fresh bool, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r = rs.all[key]
	if r != nil {
		if r.grant != grant && len(r.busy) == 0 { // a busy reader refuses the request below
			r.Close(nil)
		}
		select {
		case <-r.closed: // of an earlier master, or ended by somebody
			r.end()
			r = nil
		default:
		}
	}
	if r == nil {
		if len(rs.all) >= maxReaders {
			return nil, false, errors.New("too many client ids are in use: end one with action=unsubscribe")
		}
		r, fresh = newReader(), true
		r.grant = grant
		r.idle = time.AfterFunc(readerIdleTimeout, func() { rs.drop(key, r) })
		rs.all[key] = r
	}
	if r.grant != grant {
		return nil, false, errBusy
	}
	select {
	case r.busy <- struct{}{}:
	default:
		return nil, false, errBusy
	}
	r.idle.Stop()
	return r, fresh, nil
}

func (rs *readers) drop(key [2]string, r *reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.all[key] == r {
		delete(rs.all, key)
	}
	r.end()
}

func (r *reader) end() {
	r.idle.Stop()
	r.Close(nil)
	r.mu.Lock()
	conn := r.conn
	r.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
}

// forget ends the reader of a client id.
func (rs *readers) unsubscribe(user, client string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	key := [2]string{user, client}
	if r := rs.all[key]; r != nil {
		delete(rs.all, key)
		r.end()
	}
}
