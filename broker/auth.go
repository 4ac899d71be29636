package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/wildcard"
	"github.com/quorate/quorate/message"
)

// A pass is who somebody has proved to be, and the configuration that says so. Another one
// takes its place when that changes.
type principal struct {
	guard *access.Guard
	user  *access.Identity

	// anyTopic lets a scheduled message create its topic. Topics are not stored, so a topic
	// that existed when the message was scheduled is missing after a failover.
	anyTopic bool

	final bool // it is not renewed: it is for one piece of deferred work, or its user was removed
}

// longestName is how much of a name the logs have, in characters, if nobody gets in by it: a
// stranger must not fill them.
const maxLoggedName = 200

// A Login is a user who was let in before the connection begins.
type Login struct {
	principal *principal
	user      string
}

// LogIn lets a user in, or refuses, for protocols that ask for the password before they know the client id.
// Connect takes the result as ConnInfo.Login.
func (b *Broker) LogIn(info ConnInfo) (*Login, error) {
	r := b.current()
	if r == nil {
		return nil, notServing()
	}
	p, err := b.authenticate(r, &info)
	if err != nil {
		return nil, err
	}
	return &Login{p, info.User}, nil
}

func notServing() error {
	return &Error{Kind: KindNotMaster, Op: "connect", Detail: "the broker does not serve"}
}

// enter lets a user in, or refuses with the same text, after the same time, whether there is
// such a user. The password is gone afterwards.
func (b *Broker) authenticate(r *master, info *ConnInfo) (*principal, error) {
	a := access.Attempt{Password: info.Password, TLS: info.TLS, Remote: info.Remote, Gone: info.Gone}
	info.User, info.Password, info.TLS = access.WithoutToken(info.User), "", nil
	if l := info.Login; l != nil {
		info.Login, info.User = nil, l.user
		return l.principal, nil
	}
	if b.cfg.Access == nil || info.Trusted {
		return nil, nil
	}
	if info.AsOwner {
		return r.ownerPrincipal(info.ClientID)
	}
	guard, start := b.cfg.Access(), time.Now()
	a.User, a.Suspect = info.User, b.failures.Suspect(info.Remote, start)
	id, err := guard.Enter(a)
	if err == nil {
		info.User = id.User
		b.cfg.LoggedIn(*info, nil)
		return &principal{guard: guard, user: id}, nil
	}
	select {
	case <-info.Gone: // perhaps before the password was looked at
		return nil, &Error{Kind: KindNotMaster, Op: "connect", Detail: "the client has gone"}
	default:
	}
	info.User = fmt.Sprintf("%.*s", maxLoggedName, info.User)
	args := []any{"user", info.User, "remote", info.Remote, "protocol", info.Protocol}
	var refusal *access.Refusal
	if errors.As(err, &refusal) && refusal.By != "" {
		args = append(args, "error", refusal.By)
	}
	b.cfg.Logger.Warn("Login refused", args...)
	b.cfg.LoggedIn(*info, err)
	delay := time.NewTimer(time.Until(start.Add(b.failures.Add(info.Remote, start))))
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-info.Gone:
	case <-r.ctx.Done():
	}
	return nil, &Error{Kind: KindSecurity, Detail: err.Error()}
}

// accessKinds are those of the permissions.
var accessKinds = [...]access.Kind{
	message.Queue: access.Queue, message.Topic: access.Topic, message.TempQueue: access.TempQueue, message.TempTopic: access.TempTopic,
}

// may returns an error if the user has not got a right to a destination. The broker
// itself, and nil, may do everything.
func (c *Conn) may(right access.Right, d message.Destination) error {
	return c.checkAccess((*access.Guard).Check, right, d)
}

// mayAll is may for a name whose wildcards are not asked for one by one.
func (c *Conn) mayAll(right access.Right, d message.Destination) error {
	list, err := d.Split()
	if err != nil {
		return &Error{Kind: KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := c.checkAccess((*access.Guard).CheckAll, right, one); err != nil {
			return err
		}
	}
	return nil
}

type accessCheck func(*access.Guard, *access.Identity, access.Right, access.Destination) error

func (c *Conn) checkAccess(check accessCheck, right access.Right, d message.Destination) error {
	if !c.authEnabled() || int(d.Kind) >= len(accessKinds) {
		return nil // a kind that is none is refused by checkName
	}
	p := c.principal.Load()
	err := check(p.guard, p.user, right, access.Destination{Kind: accessKinds[d.Kind], Name: d.Name})
	if err == nil {
		return nil
	}
	var refusal *access.Refusal
	if errors.As(err, &refusal) {
		c.r.cfg.Logger.Debug("Refused", "user", p.user.User, "right", right.String(), "destination", d.String(), "by", refusal.By)
	}
	return &Error{Kind: KindSecurity, Detail: err.Error()}
}

// judged reports whether rights are asked for: not of the broker itself, nor of nil.
func (c *Conn) authEnabled() bool { return c != nil && c.principal.Load() != nil }

// A permit is that somebody may send to a destination.
type permit struct {
	by *principal
	to message.Destination
}

// maySend asks whether the user may write to a destination, or to each of several with
// commas between. Where a composite or virtual destination passes a message on takes no right:
// the configuration sends it there, as in ActiveMQ.
func (c *Conn) maySend(d message.Destination) error {
	now := permit{c.principal.Load(), d}
	if now.by == nil || now == c.lastPermit {
		return nil
	}
	if err := c.maySendOrRequest(d); err != nil {
		return err
	}
	c.lastPermit = now
	return nil
}

func (c *Conn) maySendAll(d message.Destination) error {
	if err := c.mayAll(access.Write, d); err != nil {
		return err
	}
	return c.mayRoute(d)
}

// maySendOrRequest is maySendAll for the destination of a client's own message, which may be a statistics
// request. A request creates nothing and may have wildcards. The router checks any other message.
func (c *Conn) maySendOrRequest(d message.Destination) error {
	if c.r.answersStatistics(d) {
		return c.mayAll(access.Write, d)
	}
	return c.maySendAll(d)
}

// maySubscribe asks whether the user may read from all destinations of a subscription, and make
// those that are not there.
func (c *Conn) maySubscribe(all []message.Destination, durable bool) error {
	for _, d := range all {
		if err := c.mayRead(d, durable); err != nil {
			return err
		}
		if !durable && c.r.watches(d) || d.Kind.IsTopic() && wildcard.IsPattern(d.Name) {
			continue // it makes nothing
		}
		if err := c.mayCreate(d); err != nil {
			return err
		}
	}
	return nil
}

// mayRead asks for one destination of a subscription. What one with wildcards finds is asked
// for again, but by a durable subscription, which gets messages while its user is not there.
func (c *Conn) mayRead(d message.Destination, durable bool) error {
	if !durable && c.r.watches(d) {
		return c.may(access.Read, d)
	}
	return c.checkAccess((*access.Guard).CheckAll, access.Read, d)
}

// mayMakeAll is mayMake for several destinations with commas between.
func (c *Conn) mayCreateAll(d message.Destination) error {
	if !c.authEnabled() {
		return nil
	}
	list, err := d.Split()
	if err != nil {
		return &Error{Kind: KindInvalidDestination, Err: err}
	}
	for _, one := range list {
		if err := c.mayCreate(one); err != nil {
			return err
		}
	}
	return nil
}

// MaySend returns the error that a message to a destination would get because of its user's
// rights, for a protocol whose clients announce their producers. The zero destination is none.
func (c *Conn) MaySend(d message.Destination) error {
	if d.IsZero() {
		return nil
	}
	return c.maySendOrRequest(c.r.dotted(d))
}

// MayCreate is MaySend for a client that creates a destination before it uses it.
func (c *Conn) MayCreate(d message.Destination) error { return c.mayCreateAll(c.r.dotted(d)) }

// mayMake asks whether the user may create a destination, unless it is there. Topics of
// advisories are made by the broker.
func (c *Conn) mayCreate(d message.Destination) error {
	if !c.authEnabled() || d.Kind.IsTemp() || isAdvisory(d) || d.Kind == message.Topic && c.principal.Load().anyTopic {
		return nil
	}
	reg := &c.r.registry
	reg.mu.RLock()
	exists := reg.queues[d.Name] != nil
	if d.Kind == message.Topic {
		exists = reg.topics[d.Name] != nil
	}
	reg.mu.RUnlock()
	if exists {
		return nil
	}
	return c.may(access.Create, d)
}
