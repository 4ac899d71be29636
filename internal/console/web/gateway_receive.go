package web

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

const (
	readerIdleTimeout = master.PollerTimeout // an unused reader with a client id is closed after this time
	maxReaders        = 1000                 // for each user
)

// errBusy is returned when a concurrent request uses the same client id.
var errBusy = errors.New("another request is already receiving with this client id or session")

// errBacklog refuses another login of a user once. That login may lack the permission for the pending messages, so it
// cannot inherit them. A permanent refusal would lock out a user whose groups have changed.
var errBacklog = errors.New("this client id or session has pending topic messages for a login with other groups: receive them with the earlier login, or repeat this request to discard them")

// errInterrupted is returned once to a client that may have missed topic messages.
var errInterrupted = errors.New("the broker has closed the topic subscriptions of this client id or session, and discarded their pending messages: repeat this request to subscribe again")

// A reader is a broker connection that receives messages for HTTP requests. A reader with a client id, or for a
// session, stays open between requests, so that its topic subscriptions keep collecting messages.
type reader struct {
	closed chan struct{}
	cause  error // set before closed is closed
	once   sync.Once

	mu   sync.Mutex
	conn broker.Conn // nil until the login completes

	grant   string // the identity that opened the connection; see grantOf
	account string // the user, for maxReaders
	warned  bool   // the last request got errBacklog; guarded by readers.mu

	unclaimed bool      // its session's cookie has not come back yet; guarded by readers.mu
	used      time.Time // the start of its last request; guarded by readers.mu

	busy chan struct{} // holds a token while a request uses the reader
	subs map[subscriptionKey]broker.Subscription
	idle *time.Timer

	expiry *time.Timer // closes the reader when the token of its last request expires; nil without a client id

	poller atomic.Pointer[master.Poller] // set while the reader has a client id and a topic subscription
}

type subscriptionKey struct {
	to       message.Destination
	selector string
}

// hasTopic reports whether the destination is a topic, or a list that contains one.
func (k subscriptionKey) hasTopic() bool {
	all, _ := k.to.Split() // the broker refuses an invalid list
	return slices.ContainsFunc(all, func(d message.Destination) bool { return d.Kind.IsTopic() })
}

// hasQueue reports whether the destination is a queue, or a list that contains one.
func (k subscriptionKey) hasQueue() bool {
	all, _ := k.to.Split() // as above
	return slices.ContainsFunc(all, func(d message.Destination) bool { return !d.Kind.IsTopic() })
}

// A slot is where a subscription's next message waits for a request. A subscription has at most one such
// message. Each subscription has its own slot, so that the subscriptions of one client id cannot block each other.
type slot struct {
	got   chan *broker.Delivery
	empty chan struct{} // reports that a pull found no message; nil unless a pull is pending, which can outlast its request

	unwatch func() // ends watch, and waits for it
}

// watch takes the result of a pull that has outlasted its request, until the next request calls unwatch.
func (s *slot) watch(closed <-chan struct{}) {
	var watcher sync.WaitGroup
	stop := make(chan struct{})
	s.unwatch = sync.OnceFunc(func() {
		close(stop)
		watcher.Wait()
	})
	watcher.Go(func() {
		select {
		case d := <-s.got:
			s.empty = nil
			s.putBack(d, broker.Unread)
		case <-s.empty:
			s.empty = nil
		case <-stop:
		case <-closed:
		}
	})
}

// putBack keeps a topic message for the next request, and returns a queue message for the other consumers.
func (s *slot) putBack(d *broker.Delivery, how broker.Result) {
	if d.Sub.Spec().Pull && !d.Destination.Kind.IsTopic() {
		d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: how}, nil, nil)
		return
	}
	s.got <- d // the slot is empty, because at most one message is unacknowledged
}

func slotOf(s broker.Subscription) *slot { return s.Value().(*slot) }

// Deliver implements broker.Outlet. A subscription requests one message at a time.
func (r *reader) Deliver(d *broker.Delivery) {
	d.Written()
	select {
	case slotOf(d.Sub).got <- d:
	default: // an unrequested delivery; the broker takes the message back when the connection closes
	}
}

// Close implements broker.Outlet. It must not block, so the idle timer closes the connection.
func (r *reader) Close(cause error) {
	r.once.Do(func() {
		r.cause = cause
		close(r.closed)
		if r.idle != nil {
			r.idle.Reset(0)
		}
	})
}

// expireAt replaces the time at which a reader with a client id closes. The zero time means never. The broker itself
// closes any other reader, which has only one token.
func (r *reader) expireAt(at time.Time) {
	if r.expiry == nil {
		return
	}
	if r.expiry.Stop(); !at.IsZero() {
		r.expiry.Reset(time.Until(at))
	}
}

func (r *reader) isClosed() bool {
	select {
	case <-r.closed:
		return true
	default:
		return false
	}
}

// explain returns the reason why the user has lost the connection, or else err.
func (r *reader) explain(err error) error {
	if r.isClosed() && r.cause != nil && broker.KindOf(r.cause) == broker.KindSecurity {
		return r.cause
	}
	return err
}

func newReader() *reader {
	return &reader{closed: make(chan struct{}), busy: make(chan struct{}, 1), subs: map[subscriptionKey]broker.Subscription{}}
}

// connect opens a broker connection as the session's user. The broker's permissions apply to a user
// of the broker. The login may block on an LDAP server.
func (r *reader) connect(s *model.Session) error {
	b, err := s.Serving()
	if err != nil {
		return s.Elsewhere(err)
	}
	conn, err := b.Connect(broker.ConnInfo{Protocol: "http", User: s.User.Name, Password: s.User.Password, Remote: s.User.Source, Trusted: !s.User.OfBroker,
		Polls: true, OutlivesToken: r.grant != ""}, r)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed() { // during the login
		conn.Close()
		return r.explain(broker.ErrNotMaster)
	}
	r.conn = conn
	return nil
}

// joinTopics precedes a request for a topic with a client id. It returns errInterrupted if the client's earlier
// subscriptions have ended unexpectedly, here or at an earlier master. stays means that the subscription outlives the request.
func (r *reader) joinTopics(b *master.Scope, key readerKey, stays bool) error {
	if r.poller.Load() != nil {
		return nil
	}
	if interrupted, err := b.PollerWasInterrupted(key.String()); interrupted {
		return errInterrupted
	} else if err != nil || !stays {
		return err
	}
	p, err := b.AddPoller(key.String())
	r.poller.Store(p)
	return err
}

// leaveTopics records that the client expects no further topic messages.
func (r *reader) leaveTopics() {
	if p := r.poller.Swap(nil); p != nil {
		p.Remove()
	}
}

// receive waits for a message, and returns nil if none arrives in time. The caller must acknowledge
// the message.
func (r *reader) receive(ctx context.Context, subKey subscriptionKey, now time.Time, wait time.Duration) (*broker.Delivery, error) {
	sub := r.subs[subKey]
	if sub == nil {
		var err error
		spec := broker.Spec{Destination: subKey.to, Selector: subKey.selector, Pull: subKey.hasQueue(), Prefetch: 1, Value: &slot{got: make(chan *broker.Delivery, 1), unwatch: func() {}}}
		if sub, err = r.conn.Subscribe(spec); err != nil {
			return nil, err
		}
		r.subs[subKey] = sub
	}
	next := slotOf(sub)
	next.unwatch()
	defer func() {
		if next.empty != nil && r.idle != nil { // a reader without a client id ends with its request
			next.watch(r.closed)
		}
	}()
	select {
	case <-next.empty:
		next.empty = nil
	case d := <-next.got: // arrived after the previous request ended
		next.empty = nil
		if !d.Message.Expired(now.UnixMilli()) {
			return d, nil
		}
		sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Expired}, nil, nil)
	default:
	}
	if sub.Spec().Pull && next.empty == nil {
		empty := make(chan struct{}, 1)
		if err := sub.Pull(wait, func() { empty <- struct{}{} }); err != nil {
			return nil, err
		}
		next.empty = empty
	}
	timer := time.NewTimer(wait + time.Second)
	defer timer.Stop()
	if !sub.Spec().Pull {
		timer.Reset(wait)
	}
	select {
	case d := <-next.got:
		next.empty = nil
		return d, nil
	case <-next.empty:
		next.empty = nil
		return nil, nil
	case <-timer.C:
		return nil, nil
	case <-r.closed:
		return nil, broker.ErrNotMaster
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// abandon cleans up after a client disconnected before it received its message. d is that message,
// or nil if none arrived. A topic subscription keeps collecting messages for the client id's next
// request. A queue subscription is closed, so that other consumers can receive the message.
func (r *reader) abandon(subKey subscriptionKey, d *broker.Delivery) {
	switch sub := r.subs[subKey]; {
	case sub == nil: // the subscription was never created
	case sub.Spec().Pull && !subKey.hasTopic():
		r.closeSubscription(subKey)
	case d != nil:
		slotOf(sub).putBack(d, broker.Returned)
	}
}

// closeSubscription closes one subscription, if it exists. The others keep their messages.
func (r *reader) closeSubscription(subKey subscriptionKey) {
	if sub := r.subs[subKey]; sub != nil {
		delete(r.subs, subKey)
		slotOf(sub).unwatch()
		sub.Close(nil)
	}
}

// A readerKey keeps a console user, whose connection skips the permissions, apart from a broker user with the same name.
type readerKey struct {
	user, client string
	ofBroker     bool

	// A session has a reader for each subscription, so that it can wait for several topics at once.
	session      string
	subscription subscriptionKey
}

func (k readerKey) String() string {
	text := fmt.Sprintf("%q %q %t", k.user, k.client, k.ofBroker)
	if k.session != "" {
		text += fmt.Sprintf(" %q %q %q", k.session, k.subscription.to, k.subscription.selector)
	}
	return text
}

// lasts reports whether the reader can outlive its request.
func (k readerKey) lasts() bool { return k.client != "" || k.session != "" }

func keyOf(s *model.Session, client string) readerKey {
	return readerKey{user: s.User.Name, client: client, ofBroker: s.User.OfBroker}
}

// readers holds the readers that outlive their requests.
type readers struct {
	mu  sync.Mutex
	all map[readerKey]*reader

	answers map[readerKey][]context.Context // see beginAnswer; the client id may be empty
}

// acquire returns the reader for a request, and a function to call when the request ends. Pass
// keep=true if the reader should stay open. newSession says that the request had no cookie.
func (rs *readers) acquire(s *model.Session, key readerKey, grant string, newSession bool) (r *reader, release func(keep bool), err error) {
	if rs.awaitAnswers(key); !key.lasts() {
		r = newReader()
		return r, func(bool) { r.conn.Close() }, r.connect(s)
	}
	r, fresh, err := rs.find(key, grant)
	if err != nil {
		return nil, nil, err
	}
	timeout := rs.noteUse(key, r, newSession)
	if fresh {
		if err := r.connect(s); err != nil {
			rs.drop(key, r)
			return nil, nil, err
		}
	}
	return r, func(keep bool) {
		if !r.isClosed() && !slices.ContainsFunc(slices.Collect(maps.Keys(r.subs)), subscriptionKey.hasTopic) {
			r.leaveTopics()
		}
		if r.idle.Reset(timeout); !keep || r.isClosed() {
			rs.drop(key, r)
		}
		<-r.busy
	}, nil
}

// answerWait limits how long one answer delays other requests, because a client may stop reading at the end of its response.
const answerWait = 2 * time.Second

// beginAnswer records that a request is completing its response. The request must call end after its acknowledgement.
func (rs *readers) beginAnswer(key readerKey) (end func()) {
	answer, cancel := context.WithTimeout(context.Background(), timing.Timeout(answerWait))
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.answers == nil {
		rs.answers = map[readerKey][]context.Context{}
	}
	rs.answers[key] = append(rs.answers[key], answer)
	return func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		cancel()
		if rs.answers[key] = slices.DeleteFunc(rs.answers[key], func(a context.Context) bool { return a == answer }); len(rs.answers[key]) == 0 {
			delete(rs.answers, key)
		}
	}
}

// awaitAnswers waits for the requests whose response may be complete. One of them may come from the same client, and
// would still hold its reader or its message group.
func (rs *readers) awaitAnswers(key readerKey) {
	rs.mu.Lock()
	all := slices.Clone(rs.answers[key])
	rs.mu.Unlock()
	for _, answer := range all {
		<-answer.Done()
	}
}

// find reserves the reader of a client id for one request. If fresh is true, the caller must
// connect the reader. The caller connects without the lock, so a slow login does not delay other
// clients.
func (rs *readers) find(key readerKey, grant string) (r *reader, fresh bool, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if old := rs.all[key]; old != nil {
		if !old.isClosed() {
			select {
			case old.busy <- struct{}{}:
			default:
				return nil, false, errBusy
			}
			if old.grant == grant {
				old.warned = false
				old.idle.Stop()
				return old, false, nil
			}
			if !old.warned && old.hasBacklog() {
				old.warned = true
				<-old.busy
				return nil, false, errBacklog
			}
		}
		rs.dropLocked(key, old)
	}
	account := limits.UserKey(key.user)
	if rs.countOf(account) >= maxReaders && !rs.endOldestSession(account, func(readerKey, *reader) bool { return true }) {
		return nil, false, errors.New("too many client ids are in use: release one with action=unsubscribe")
	}
	r = newReader()
	r.grant, r.account = grant, account
	r.idle = time.AfterFunc(readerIdleTimeout, func() { rs.drop(key, r) })
	r.idle.Stop()
	r.expiry = time.AfterFunc(readerIdleTimeout, func() {
		r.Close(&broker.Error{Kind: broker.KindSecurity, Detail: "User " + key.user + " has to log in again", Err: broker.ErrTokenExpired})
	})
	r.expiry.Stop()
	r.busy <- struct{}{}
	rs.all[key] = r
	return r, true, nil
}

// hasBacklog reports whether a topic subscription may have a pending message. That is unknown for a list that pulls.
// The caller has reserved the reader.
func (r *reader) hasBacklog() bool {
	for subKey, sub := range r.subs {
		if subKey.hasTopic() && (sub.Spec().Pull || sub.Outstanding() > 0) {
			return true
		}
	}
	return false
}

// countOf returns the number of readers of a user, under any spelling of the name. mu is held.
func (rs *readers) countOf(account string) (n int) {
	for _, r := range rs.all {
		if r.account == account {
			n++
		}
	}
	return n
}

func (rs *readers) drop(key readerKey, r *reader) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.dropLocked(key, r)
}

func (rs *readers) dropLocked(key readerKey, r *reader) {
	if r.end(); rs.all[key] != r {
		return
	}
	delete(rs.all, key)
}

func (r *reader) end() {
	if r.Close(nil); r.cause == nil {
		r.leaveTopics()
	} else if p := r.poller.Swap(nil); p != nil { // until then, the record reports the interruption
		time.AfterFunc(readerIdleTimeout, p.Remove)
	}
	r.idle.Stop()
	r.expiry.Stop()
	r.mu.Lock()
	conn := r.conn
	r.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
}

// unsubscribe closes the reader of a client id.
func (rs *readers) unsubscribe(key readerKey) {
	rs.awaitAnswers(key)
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.all[key]; r != nil {
		delete(rs.all, key)
		r.end()
	}
}
