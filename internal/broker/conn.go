package broker

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Conn is a client connection with one request queue. Sends, acknowledgements and commits
// complete in the order in which they were submitted. Session returns further request queues.
//
// Only one goroutine at a time may submit requests. As an exception, another goroutine may
// acknowledge and close while the first is blocked in Send or Commit.
type Conn struct {
	*connBase
	impl connImpl
}

// A connImpl executes the requests of a Conn. It is a localConn on the master. On an edge it is an
// edgeLine, which relays each request to a localConn.
type connImpl interface {
	// Life cycle.
	Session() *Conn
	After(done func(error))
	Close()
	Leave()
	SyncBranches() error
	TakenOver() bool
	ExpectReconnect()
	PrepareDisconnect(ctx context.Context)

	// Producers.
	MaySend(d message.Destination) error
	MayProduce(to message.Destination) error
	AddProducer(id string, to message.Destination)
	RemoveProducer(id string)
	SendFrom(p Producer, m *message.Message, tx *Tx, done func(error)) error
	SendTo(to *Subscription, m *message.Message, failed uint32, tx *Tx, done func(error)) error
	CountRefused(m *message.Message)

	// Consumers.
	MayRead(d message.Destination, durable bool) error
	PolicyPrefetch(spec *Spec) int
	Subscribe(spec Spec) (*Subscription, error)
	Retained(d message.Destination) iter.Seq2[Retained, error]
	Durables() []store.Subscription
	OwnDurables() []store.Subscription
	RemoveDurable(client, name string, done func(error))
	Backlogs() (pending map[[2]string]uint64, hidden bool)
	TopicDemand() (durables []store.Subscription, consumers []Spec)
	VirtualTopicDemand() (consumers []Spec)

	// Destinations.
	Create(d message.Destination) error
	CreateForProducer(to message.Destination) error
	Delete(d message.Destination, done func(error))
	DeleteUnused(queue string, done func(error))
	QueuesWith(prefix string) (all []string)
	createTemp(want tempRequest) (message.Destination, error)
	CheckTemp(d message.Destination) error
	DeleteTemp(d message.Destination) error
	ForceDeleteTemp(d message.Destination) error

	// Transactions.
	Begin() (*Tx, error)
	Branch(x store.Xid, again bool) (*Tx, error)
	RepeatBranch(x store.Xid) error
	Prepare(x store.Xid, done func(readOnly bool, err error))
	CommitBranch(x store.Xid, onePhase bool, done func(error))
	RollbackBranch(x store.Xid, done func(error))
	ForgetBranch(x store.Xid, done func(error))
	Branches() []store.Branch

	// Stored sessions.
	MayStoreSession() error
	MayStoreSubscription() error
	ReserveSubscriptions(count func() int) (release func(), err error)
	RefuseSession(cause error) error
	SendOnce(owner, name string, m *message.Message, done func(error)) error
	Note(owner, name string, done func(error)) error
	NoteUnlessTakenOver(name string, done func(error)) error
	ChangeSession(change session.Change, done func(refused []error, err error))
	Notes(owner string) ([]string, error)
	SortNotes(owner string, names []string)
	Forget(owner string, names []string, done func(error))

	// Wills.
	SetWill(w *Will, continues bool) error
	RevokeWill()
	LimitWillDelay(d time.Duration)
	DelayedWill() (message.Destination, error)
}

// A connBase is the part of a connection that every node has. Its methods need no request.
type connBase struct {
	r         *master // on an edge, it has only the configuration
	info      ConnInfo
	principal atomic.Pointer[principal] // nil for an internal connection, or if access control is off
	out       Outlet
	ctx       context.Context
	cancel    context.CancelFunc
	ended     atomic.Bool // Outlet.Close or Conn.Close was called
	dropped   atomic.Bool // the broker has ended the connection, and not because its client has logged in again

	outletClosed atomic.Pointer[chan struct{}] // set by fail, and closed when Outlet.Close has returned
}

// ID returns the connection's id, which is unique in the cluster.
func (c *connBase) ID() string { return c.info.ID }

// Info returns the description of the client.
func (c *connBase) Info() ConnInfo { return c.info }

// UserID returns the JMSXUserID for the connection's messages. With access control, it is the
// authenticated name, which a guest cannot choose. Otherwise it is the name that the client
// supplied.
func (c *connBase) UserID() string {
	if p := c.principal.Load(); p != nil {
		return p.user.Principal
	}
	return c.info.User
}

// OwnerNote returns the note that makes the connection's user the owner of a session.
// It returns "" if the broker has no logins.
func (c *connBase) OwnerNote() string {
	if c.principal.Load() == nil {
		return ""
	}
	return ownerPrefix + c.userRecord()
}

// OwnsSession reports whether the notes of a session name the connection's user as its owner.
// It reports true if the broker has no logins.
func (c *connBase) OwnsSession(notes []string) bool {
	return c.principal.Load() == nil || slices.ContainsFunc(notes, func(note string) bool {
		record, ok := strings.CutPrefix(note, ownerPrefix)
		return ok && c.principal.Load().user.Matches(record)
	})
}

// Budget is Broker.Budget for the node that the client is connected to.
func (c *connBase) Budget() *budget.Budget { return c.r.cfg.Limits.Budget }

// fail ends the connection from the broker's side. Only the first call has an effect.
func (c *connBase) fail(err error) {
	if c.ended.Load() {
		return
	}
	closed := make(chan struct{})
	first := c.outletClosed.CompareAndSwap(nil, &closed)
	c.ended.Store(true)
	if first {
		defer close(closed)
		if KindOf(err) != KindInvalidClientID {
			c.dropped.Store(true)
		}
		c.cancel()
		c.out.Close(err)
	}
}

// failAndWait is like fail, but also waits if another goroutine is closing the Outlet. fail cannot
// wait, because an acknowledgement within Outlet.Close can call it.
func (c *connBase) failAndWait(err error) {
	c.fail(err)
	if closed := c.outletClosed.Load(); closed != nil {
		<-*closed
	}
}

// usable returns an error if the connection has ended.
func (c *connBase) usable(op string) error {
	if c.ended.Load() {
		return closedError(op)
	}
	if c.r.handover.sealed.Load() {
		return transferError(op)
	}
	return nil
}

// closedError is the error of a request on a connection that has ended, or whose context is done.
// When the master stops, the context is done before usable reports an error.
func closedError(op string) error {
	return &Error{Kind: KindNotMaster, Op: op, Detail: "the connection is closed"}
}

// Session returns another request queue of the same connection. It is for protocols with
// independent sessions: a session that blocks or waits for the log does not delay the others.
//
// Subscriptions and transactions complete their requests on the request queue that created them.
// All other state belongs to the connection. Close on any request queue ends the connection, and so
// does the first request with an unknown outcome.
func (c *Conn) Session() *Conn { return c.impl.Session() }

// After calls done in request order, when all earlier requests are complete.
func (c *Conn) After(done func(error)) { c.impl.After(done) }

// Close ends the connection from the protocol's side. It rolls back open transactions, returns
// unacknowledged messages to their queues, and deletes temporary destinations. The delivery count
// of a returned message is raised to at least 1, but repeated connection losses do not raise it
// further. Close also publishes the connection's Will, or starts its delay.
//
// Close does not wait for the log and may be called more than once. Requests in flight still
// complete.
func (c *Conn) Close() { c.impl.Close() }

// Leave reports that the client has disconnected while the protocol is still processing its last
// requests. Leave closes the consumers and releases the client id. The protocol calls Close
// afterwards.
func (c *Conn) Leave() { c.impl.Leave() }

// SyncBranches waits until the master knows the connection's work in XA branches, including failures and
// withdrawals. Another connection may then prepare or commit them.
func (c *Conn) SyncBranches() error { return c.impl.SyncBranches() }

// TakenOver reports whether another connection has taken over the client id.
func (c *Conn) TakenOver() bool { return c.impl.TakenOver() }

// ExpectReconnect announces that the connection is about to be closed for a planned reason. Close
// then does not count the unacknowledged deliveries as failed. If the client can resume them (see
// ConnInfo.Resumes), its temporary destinations and non-durable topic subscriptions keep receiving
// messages for Limits.Reconnect. A connection with the same ID and user takes them over with
// TempDestination, and with Subscribe for the same Spec.ID.
func (c *Conn) ExpectReconnect() { c.impl.ExpectReconnect() }

// PrepareDisconnect calls ExpectReconnect. On an edge, it also stops the deliveries that the client
// can receive on its next connection, and waits until the client has acknowledged the earlier ones.
// The wait ends early if the client makes no progress, and it uses at most half of the time that ctx
// has left. For the direct clients of a master, BeginHandover has already waited.
func (c *Conn) PrepareDisconnect(ctx context.Context) { c.impl.PrepareDisconnect(ctx) }

// MaySend returns the permission error that a send to d would get. It is for protocols whose
// clients announce their producers. The zero destination is always allowed.
func (c *Conn) MaySend(d message.Destination) error { return c.impl.MaySend(d) }

// MayProduce returns an error if a new producer lacks a permission or exceeds a limit. to may be
// zero.
func (c *Conn) MayProduce(to message.Destination) error { return c.impl.MayProduce(to) }

// AddProducer registers a producer, for protocols that announce producers. id must be unique in the
// cluster. to is zero for an anonymous producer. The producer ends with RemoveProducer or with the
// connection.
func (c *Conn) AddProducer(id string, to message.Destination) { c.impl.AddProducer(id, to) }

// RemoveProducer unregisters a producer.
func (c *Conn) RemoveProducer(id string) { c.impl.RemoveProducer(id) }

// Send sends a message, which must not be modified afterwards. Send blocks while too many bytes are
// in flight, and for up to Limits.SendTimeout while the disk is full.
//
// If Send returns an error, the message was refused and done is not called. Otherwise done, which
// may be nil, is called in request order. A nil error in done means that a majority has stored the
// message, if it is persistent and has a durable target. With tx, done reports only that the
// message has joined the transaction.
func (c *Conn) Send(m *message.Message, tx *Tx, done func(error)) error {
	return c.impl.SendFrom(Producer{}, m, tx, done)
}

// SendFrom is Send with duplicate detection. A duplicate is confirmed and otherwise ignored.
func (c *Conn) SendFrom(p Producer, m *message.Message, tx *Tx, done func(error)) error {
	return c.impl.SendFrom(p, m, tx, done)
}

// SendTo is like Send, but delivers only to the queue or durable subscription of the given
// consumer, which must belong to this connection. SendTo is for importing a message that another
// broker has already routed, so composite destinations, mirrors, other subscriptions, scheduling
// and timestamp correction do not apply. failed is the number of failed deliveries at that broker.
func (c *Conn) SendTo(to *Subscription, m *message.Message, failed uint32, tx *Tx, done func(error)) error {
	return c.impl.SendTo(to, m, failed, tx, done)
}

// CountRefused records a message that the protocol confirms although the broker has not accepted
// it, because the protocol cannot report the refusal.
func (c *Conn) CountRefused(m *message.Message) { c.impl.CountRefused(m) }

// MayRead returns the error that a subscription to d would get because the user may not read d.
func (c *Conn) MayRead(d message.Destination, durable bool) error { return c.impl.MayRead(d, durable) }

// PolicyPrefetch returns the prefetch limit that the destination policy sets for a subscription. It
// is for protocols whose clients always send a prefetch, and so cannot ask for the default. A
// result of 0 means that the consumer pulls each message. For a list of destinations, the policy of
// the first one applies.
func (c *Conn) PolicyPrefetch(spec *Spec) int { return c.impl.PolicyPrefetch(spec) }

// Subscribe opens a subscription. Deliveries may arrive before it returns. It blocks while a new
// destination is created in the log.
func (c *Conn) Subscribe(spec Spec) (*Subscription, error) { return c.impl.Subscribe(spec) }

// Retained returns the retained messages of the topics that match d and that the user may read,
// sorted by topic. d may have wildcards. The result is nil if no topic matches. The iterator reads
// each message from the store on demand.
func (c *Conn) Retained(d message.Destination) iter.Seq2[Retained, error] { return c.impl.Retained(d) }

// Durables returns the durable subscriptions that the connection may read from.
func (c *Conn) Durables() []store.Subscription { return c.impl.Durables() }

// OwnDurables returns the durable subscriptions of the connection's client id, in order of
// creation.
func (c *Conn) OwnDurables() []store.Subscription { return c.impl.OwnDurables() }

// RemoveDurable deletes a durable subscription with its pending messages. An active subscription is
// refused. RemoveDurable blocks until the deletion is logged. done may be nil, and is called in
// request order.
func (c *Conn) RemoveDurable(client, name string, done func(error)) {
	c.impl.RemoveDurable(client, name, done)
}

// Backlogs returns the number of pending messages of each durable subscription that the connection
// may read, by client id and name. hidden reports whether a durable subscription or a prepared
// transaction exists that the connection's user is not permitted to see, or whether a BROWSE
// request would omit one of the scheduled messages that are due first.
func (c *Conn) Backlogs() (pending map[[2]string]uint64, hidden bool) { return c.impl.Backlogs() }

// TopicDemand returns the subscriptions from which another broker decides which topics it forwards
// over this connection. durables are the durable subscriptions, and consumers are the connected
// non-durable consumers of topics, with Spec.ID filled in. A subscription is included if mayWatch
// allows its topic. A durable subscription is also included if the connection may read its topic.
func (c *Conn) TopicDemand() (durables []store.Subscription, consumers []Spec) {
	return c.impl.TopicDemand()
}

// VirtualTopicDemand returns the consumers that TopicDemand omits: those that advisories announce
// for virtual topics and composite topics. Each Spec has only an ID, a Destination and a Via.
func (c *Conn) VirtualTopicDemand() (consumers []Spec) { return c.impl.VirtualTopicDemand() }

// Create creates the queues and topics that a client names, unless they exist. A name with wildcards
// creates nothing. Create may block until the log has a new queue.
func (c *Conn) Create(d message.Destination) error { return c.impl.Create(d) }

// CreateForProducer creates the destinations that a new producer names, with the permissions that its
// first message would need. to may be zero. It may block until the log has a new queue.
func (c *Conn) CreateForProducer(to message.Destination) error { return c.impl.CreateForProducer(to) }

// Delete deletes a topic, or a queue with its messages, on a client's request. A destination with
// consumers or durable subscriptions is refused. Deleting a missing destination succeeds.
//
// Delete blocks until the deletion is logged. done may be nil, and is called in request order.
func (c *Conn) Delete(d message.Destination, done func(error)) { c.impl.Delete(d, done) }

// DeleteUnused deletes a private queue of the client if the queue is empty and has no consumers.
// Otherwise the error has KindInUse. A message that another client commits at the same moment may
// be deleted with the queue, so DeleteUnused is not for shared queues.
//
// DeleteUnused blocks until the deletion is logged. done may be nil, and is called in request
// order.
func (c *Conn) DeleteUnused(queue string, done func(error)) { c.impl.DeleteUnused(queue, done) }

// QueuesWith returns the names of the queues that begin with prefix, in order.
func (c *Conn) QueuesWith(prefix string) (all []string) { return c.impl.QueuesWith(prefix) }

// TempDestination creates a temporary queue or topic. It exists only in the master's memory [S17]
// and ends with the connection. Any connection may send to it, but only this connection may consume
// from it. An empty name is replaced with a unique one. If the connection already owns the name,
// the existing destination is returned. A client that has reconnected takes over its detached
// destination; see ExpectReconnect.
//
// TempDestination returns after the advisory for the destination is dispatched. A Java client sends
// only to announced temporary destinations, so the advisory must precede a request that names one.
func (c *Conn) TempDestination(kind message.Kind, name string) (message.Destination, error) {
	return c.impl.createTemp(tempRequest{Kind: kind, Name: name})
}

// MirrorTemp is TempDestination for a bridge. via lists the brokers from the destination's owner to this one, as Spec.Via
// does. The advisory has that path, so that the mirror does not return to one of those brokers.
func (c *Conn) MirrorTemp(d message.Destination, via string) error {
	_, err := c.impl.createTemp(tempRequest{d.Kind, d.Name, via})
	return err
}

// CheckTemp returns an error of KindInvalidDestination if d is a temporary destination that does not
// exist. Shortly after a failover it accepts a destination that its owner may create again, as Send
// does.
func (c *Conn) CheckTemp(d message.Destination) error { return c.impl.CheckTemp(d) }

// DeleteTemp deletes a temporary destination of this connection. A destination with consumers is
// refused with KindInUse [JMS 1.1 §4.4.3]. Deleting a missing destination succeeds. A client that
// has reconnected may delete its detached destination without taking it over first.
func (c *Conn) DeleteTemp(d message.Destination) error { return c.impl.DeleteTemp(d) }

// ForceDeleteTemp is like DeleteTemp, but also deletes a destination that has consumers. The
// consumers receive no more messages.
func (c *Conn) ForceDeleteTemp(d message.Destination) error { return c.impl.ForceDeleteTemp(d) }

// Begin begins a transaction.
func (c *Conn) Begin() (*Tx, error) { return c.impl.Begin() }

// Branch returns the transaction of an unprepared XA branch, and begins the branch if necessary.
// Any connection can send and settle in the transaction. If the connection that began the branch
// closes before the prepare, the branch becomes rollback-only; see ErrTorn.
//
// again means that the client is repeating a request that got no response. If a committed branch
// has the same Xid, Branch then assumes that it is the client's own branch. Instead of beginning
// the branch again, it returns an error that reports the branch as committed.
func (c *Conn) Branch(x store.Xid, again bool) (*Tx, error) { return c.impl.Branch(x, again) }

// RepeatBranch reports that the client is replaying the work of a branch from an earlier
// connection. The branch's acknowledgements and the work of other connections may be lost. The
// branch therefore becomes rollback-only, unless it is prepared or an operator has ended it. A repeated
// commit of a committed branch still succeeds.
func (c *Conn) RepeatBranch(x store.Xid) error { return c.impl.RepeatBranch(x) }

// Prepare prepares an XA branch. The branch then survives disconnects and failovers until it is
// committed or rolled back. Prepare may block like Send.
//
// done is called when a majority has stored the branch. readOnly means that the branch was empty
// and has ended. After an error other than ErrUnknown, the branch was rolled back or did not exist.
// A repeated Prepare has the same result.
func (c *Conn) Prepare(x store.Xid, done func(readOnly bool, err error)) { c.impl.Prepare(x, done) }

// CommitBranch commits an XA branch. With onePhase, an unprepared branch is committed like a local
// transaction, and its outcome is not remembered. Otherwise the branch must have been prepared, by
// this master or an earlier one. A repeated commit succeeds.
func (c *Conn) CommitBranch(x store.Xid, onePhase bool, done func(error)) {
	c.impl.CommitBranch(x, onePhase, done)
}

// RollbackBranch rolls back an XA branch, whether or not it is prepared.
func (c *Conn) RollbackBranch(x store.Xid, done func(error)) { c.impl.RollbackBranch(x, done) }

// ForgetBranch deletes the record of a branch that an operator has ended. An unprepared branch is
// rolled back, as in ActiveMQ. A prepared branch stays, because its global transaction may have
// been committed. ForgetBranch may block while another request on the branch is in progress.
func (c *Conn) ForgetBranch(x store.Xid, done func(error)) { c.impl.ForgetBranch(x, done) }

// Branches returns the prepared XA branches, and the branches that an operator has ended and their
// transaction manager has not yet forgotten, the oldest first. It omits the branches that the user
// may not end or forget.
func (c *Conn) Branches() []store.Branch { return c.impl.Branches() }

// MayStoreSession returns an error if there is no memory for another stored session, or for another
// subscription of one.
func (c *Conn) MayStoreSession() error { return c.impl.MayStoreSession() }

// MayStoreSubscription returns an error if the persistent sessions together have reached the limit
// on subscriptions, so that no further SubscriptionNote may be added.
func (c *Conn) MayStoreSubscription() error { return c.impl.MayStoreSubscription() }

// ReserveSubscriptions charges the user in advance for the consumers that a persistent session is
// about to resume (Spec.Resumed). count returns the number of these consumers, excluding those of
// unshared durable subscriptions. count is called only if a limit per user is configured. The
// caller calls release after it has subscribed the last of these consumers.
//
// An error refuses the whole session, which stays stored. A user who has no consumers yet is never
// refused. Otherwise, lowering the limit could make the session's messages unreachable forever.
func (c *Conn) ReserveSubscriptions(count func() int) (release func(), err error) {
	return c.impl.ReserveSubscriptions(count)
}

// RefuseSession logs why the user may not use the stored session of the connection's client id,
// and returns the error for the client.
func (c *Conn) RefuseSession(cause error) error { return c.impl.RefuseSession(cause) }

// SendOnce is like Send, but uses the note identified by owner and name to detect duplicates. It
// stores the note and the message in one log entry. While the note exists, a repeated message is
// confirmed and otherwise ignored. If the message has no stored target, the note is kept only in
// memory until a planned transfer.
func (c *Conn) SendOnce(owner, name string, m *message.Message, done func(error)) error {
	return c.impl.SendOnce(owner, name, m, done)
}

// Note stores a note, which is a named record of session state, for an owner.
func (c *Conn) Note(owner, name string, done func(error)) error {
	return c.impl.Note(owner, name, done)
}

// NoteUnlessTakenOver is like Note for the connection's client id, but leaves no note if another
// connection has taken over the client id. That connection may have missed the note.
func (c *Conn) NoteUnlessTakenOver(name string, done func(error)) error {
	return c.impl.NoteUnlessTakenOver(name, done)
}

// Notes returns the sorted names of an owner's notes. It first waits for the changes that an
// earlier connection has proposed.
func (c *Conn) Notes(owner string) ([]string, error) { return c.impl.Notes(owner) }

// ChangeSession changes the stored session of the connection's client id in one log entry. It fails if the
// connection has lost the client id. If refused is not nil, it has an error or nil for each target, and
// nothing has changed.
func (c *Conn) ChangeSession(change session.Change, done func(refused []error, err error)) {
	c.impl.ChangeSession(change, done)
}

// SortNotes sorts notes of an owner in the order in which they entered the log.
func (c *Conn) SortNotes(owner string, names []string) { c.impl.SortNotes(owner, names) }

// Forget deletes notes of an owner. Names without a note are ignored.
func (c *Conn) Forget(owner string, names []string, done func(error)) {
	c.impl.Forget(owner, names, done)
}

// SetWill sets the will of a connection that has a client id. w is nil if the client has no will. A
// protocol with wills calls SetWill once for each connection, before it accepts the client.
//
// SetWill first publishes the pending will of the client's previous connection, and waits for that.
// It discards that will instead if the will has a delay and the client continues its session.
func (c *Conn) SetWill(w *Will, continues bool) error {
	if err := c.usable("set a will"); err != nil {
		return err
	}
	if w != nil && (w.Message == nil || c.info.ClientID == "") {
		return errorf(KindInvalidArgument, "set a will", "a will needs a message, and a connection with a client id")
	}
	return c.impl.SetWill(w, continues)
}

// RevokeWill discards the will of the connection, including one that SetWill sets later. It has no
// effect after Close. It does not block, and an Outlet may call it.
func (c *Conn) RevokeWill() { c.impl.RevokeWill() }

// LimitWillDelay reduces the delay of the connection's will to at most d. It has no effect after
// Close.
func (c *Conn) LimitWillDelay(d time.Duration) { c.impl.LimitWillDelay(d) }

// DelayedWill returns the destination of a delayed will that SetWill would discard or publish early.
// The destination is zero if the client has no such will, or if the will belongs to the same user.
func (c *Conn) DelayedWill() (message.Destination, error) { return c.impl.DelayedWill() }
