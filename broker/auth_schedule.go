package broker

import (
	"errors"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

// propOwner names the user who scheduled a message. Consumers do not see it. A job has the property
// twice: first with the user's name, which is empty for a guest, and then with the user's record.
// An earlier version reads the first value, and removes both before a delivery.
const propOwner = "quorate-scheduled-by"

// signed returns a message that is to be scheduled with the name of its sender, if that is
// proven, and with nobody else's.
func (c *Conn) withOwner(m *message.Message) *message.Message {
	if c.authEnabled() {
		user, name := c.principal.Load().user, ""
		if user.Proven() {
			name = user.User
		}
		m = m.With(propOwner, name)
		m.Properties = append(m.Properties, message.Property{Name: propOwner, Value: user.Record()})
		return m
	}
	if _, forged := m.Property(propOwner); forged {
		return m.Without(propOwner)
	}
	return m
}

// jobOwner returns the two values of propOwner. Each is empty if the job lacks it.
func jobOwner(m *message.Message) (name, record string) {
	first := true
	for _, p := range m.Properties {
		if p.Name != propOwner {
			continue
		}
		if text, _ := p.Value.(string); first {
			name, first = text, false
		} else {
			record = text
		}
	}
	return name, record
}

// withoutRecord returns the message of a job as operators see it: with its owner's name only.
func withoutRecord(m *message.Message) *message.Message {
	if name, _ := jobOwner(m); name != "" {
		return m.With(propOwner, name)
	}
	return m.Without(propOwner)
}

// A jobSender checks scheduled messages against the current permissions of their owners. It caches
// the last owner, and only the scheduler's goroutine uses it.
type jobSender struct {
	conn   *Conn
	guard  *access.Guard
	record string
}

// errPermissionsPending postpones deferred work until the permissions are known.
var errPermissionsPending = errors.New("the directory has not supplied the permissions yet")

// maySend returns an error if the owner of a job may no longer send its message. A job without an
// owner was scheduled by an operator, or while the broker had no logins.
func (s *jobSender) maySend(r *master, m *message.Message) error {
	if r.cfg.Access == nil {
		return nil
	}
	guard := r.cfg.Access()
	name, record := jobOwner(m)
	if record == "" && name != "" {
		record = guard.RecordOfName(name)
	}
	if record == "" {
		return nil
	}
	if guard.Pending() {
		return errPermissionsPending
	}
	if s.conn == nil {
		s.conn = r.internalConn("") // it owns nothing, and ends with the reign
	}
	if guard != s.guard || record != s.record {
		p := r.principalFor(record)
		p.anyTopic = true
		s.conn.principal.Store(p)
		s.guard, s.record = guard, record
	}
	return s.conn.maySendAll(m.Destination)
}

// mayManage asks whether the user may see a scheduled message, which takes the right to read
// where it goes, or remove it, which takes admin there. Everybody may do both with his own. In
// ActiveMQ whoever may manage any may manage all.
func (c *Conn) mayManage(right access.Right, m *message.Message) error {
	if !c.authEnabled() {
		return nil
	}
	if owner, ok := m.Property(propOwner); ok {
		if user := c.principal.Load().user; user.Proven() && owner == user.User {
			return nil
		}
	}
	return c.mayAll(right, m.Destination)
}

// mayRemove is mayManage for a job as the store has it. One that cannot be read is removed by
// operators alone.
func (c *Conn) mayRemove(j *store.Job) error {
	if !c.authEnabled() {
		return nil
	}
	m, err := message.DecodeHeader(j.Header)
	if err != nil {
		return &Error{Kind: KindInternal, Op: "remove job", Detail: jobName(j.ID), Err: err}
	}
	return c.mayManage(access.Delete, m)
}

// mayRemoveJob is mayRemove for the number of a job, which may be gone.
func (c *Conn) mayRemoveJob(n store.JobID) error {
	if !c.authEnabled() {
		return nil
	}
	if err := c.awaitRequests(); err != nil {
		return err
	}
	j, err := c.r.cfg.Store.Job(n)
	if errors.Is(err, store.ErrNoJob) {
		return nil
	}
	if err != nil {
		return &Error{Kind: KindInternal, Op: "remove job", Detail: jobName(n), Err: err}
	}
	return c.mayRemove(&j)
}
