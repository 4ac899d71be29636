package master

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// propOwner is the property that names the user who scheduled a message. Consumers do not see it. A
// scheduled message has the property twice: first with the user's name, which is empty for a guest,
// and then with the user's record (access.Identity.Record). A stored message can lack the record, or
// the whole property.
//
// If the sender has not logged in at the broker, the property appears once, as bytes that begin with
// one of the prefixes below.
//
// markImported inserts an int64 as the second value. The record is always the last value.
const propOwner = "quorate-scheduled-by"

const (
	byOperator = "operator " // followed by the record of a console user, or by nothing for the node's own user
	byClaim    = "claim "    // followed by the name that a client gave while the broker had no logins
)

type operatorKey struct{}

// WithOperator returns a context for Post that identifies a console user. If the message is scheduled,
// Config.OperatorMaySend receives the record before each delivery. Config.OperatorRefresher renews its first line.
func WithOperator(ctx context.Context, record string) context.Context {
	return context.WithValue(ctx, operatorKey{}, record)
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

// withoutRecord returns a scheduled message as operators see it: propOwner has the owner's name,
// but not the owner's user record.
func withoutRecord(m *message.Message) *message.Message {
	if name, _ := jobOwner(m); name != "" {
		return m.With(propOwner, name)
	}
	return m.Without(propOwner)
}

// A jobSender checks scheduled messages against the current permissions of their owners. It caches
// the last owner, and is not safe for concurrent use.
type jobSender struct {
	owner  *authorizer
	guard  *access.Guard
	record string

	lookups map[string]*groupLookup // by stored record
	since   time.Time               // when lookups was emptied
	askedOf *access.Guard           // the guard at that time
	awaited <-chan struct{}         // after errJobWaits, closed when the lookup ends; may be nil
}

// A groupLookup asks an LDAP server for the current groups of a user.
type groupLookup struct {
	done   chan struct{}
	record string // empty if the lookup has failed
}

// groupsMaxAge is how long the scheduler uses the result of a groupLookup.
const groupsMaxAge = time.Minute

// refresh returns a record with its user's current LDAP groups. It returns errJobWaits until they are
// known, so that a slow server does not delay the jobs for other destinations.
func (s *jobSender) refresh(ms *master, record string) (string, error) {
	var guard *access.Guard
	if ms.cfg.Access != nil {
		guard = ms.cfg.Access()
	}
	if guard != s.askedOf || time.Since(s.since) >= groupsMaxAge {
		s.lookups, s.since, s.askedOf = map[string]*groupLookup{}, time.Now(), guard
	}
	l := s.lookups[record]
	if l == nil {
		l = lookUpGroups(ms, record)
		s.lookups[record] = l
	}
	select {
	case <-l.done:
		if l.record != "" {
			return l.record, nil
		}
		delete(s.lookups, record)
		s.awaited = nil
	default:
		s.awaited = l.done
	}
	return "", errJobWaits
}

func lookUpGroups(ms *master, record string) *groupLookup {
	var ask func(context.Context) (string, error)
	if ms.cfg.Access != nil {
		ask = ms.cfg.Access().Refresher(record)
	}
	if ask == nil && ms.cfg.OperatorRefresher != nil {
		ask = ms.cfg.OperatorRefresher(record)
	}
	l := &groupLookup{make(chan struct{}), record}
	if ask == nil {
		close(l.done)
		return l
	}
	ms.wg.Go(func() {
		defer close(l.done)
		var err error
		if l.record, err = ask(ms.ctx); err != nil && ms.ctx.Err() == nil && ms.host.ShouldLog("group lookup") {
			ms.cfg.Logger.Warn("Scheduled messages wait for the groups of their sender", "user", access.RecordedUser(record), "err", err)
		}
	})
	return l
}

// errPermissionsPending postpones deferred work until the permissions are known.
var errPermissionsPending = errors.New("the permissions have not been loaded from the LDAP server yet")

// maySend returns an error if the owner of the job m may no longer send its occurrence due. It removes
// from due an origin to which the owner may no longer write.
func (s *jobSender) maySend(ms *master, m, due *message.Message) error {
	value, _ := m.Property(propOwner)
	sender, _ := value.([]byte)
	if record, ok := strings.CutPrefix(string(sender), byOperator); ok {
		return s.operatorMaySend(ms, record, m, due)
	}
	if ms.cfg.Access == nil {
		return nil
	}
	guard := ms.cfg.Access()
	name, record := jobOwner(m)
	if claimed, ok := strings.CutPrefix(string(sender), byClaim); ok {
		record = guard.RecordOfClaim(claimed)
	} else if record == "" && name != "" {
		record = guard.RecordOfName(name)
	}
	if record == "" { // a refusal would stop the operators' schedules at an upgrade
		if ms.host.ShouldLog("job without a user") {
			ms.cfg.Logger.Warn("Delivering a message that an earlier version scheduled without a user: review such messages with quorate job list", "destination", broker.Clip(m.Destination.String()))
		}
		return nil
	}
	if guard.Pending() {
		return errPermissionsPending
	}
	record, err := s.refresh(ms, record)
	if err != nil {
		return err
	}
	if guard != s.guard || record != s.record {
		s.actAs(ms, *ms.deferred.principalFor(record))
		s.guard, s.record = guard, record
	}
	return s.checkPermissions(m, due)
}

// operatorMaySend is maySend for the job of a console user, who needs the role, and also the permissions if the user is
// one of the broker's.
func (s *jobSender) operatorMaySend(ms *master, record string, m, due *message.Message) error {
	if record == "" || ms.cfg.OperatorMaySend == nil {
		return nil
	}
	user, _, _ := strings.Cut(record, "\n")
	current, err := s.refresh(ms, user)
	if err != nil {
		return err
	}
	if record = current + record[len(user):]; !ms.cfg.OperatorMaySend(record) {
		return broker.Errorf(broker.KindSecurity, "", "The console user who scheduled the message may no longer send messages.")
	}
	if ms.cfg.OperatorPrincipal == nil {
		return nil
	}
	p := ms.cfg.OperatorPrincipal(record)
	if p == nil {
		return nil
	}
	if ms.cfg.Access().Pending() {
		return errPermissionsPending
	}
	s.actAs(ms, *p)
	s.guard = nil
	return s.checkPermissions(m, due)
}

// actAs selects the user whose permissions checkPermissions applies.
func (s *jobSender) actAs(ms *master, p broker.Principal) {
	p.AnyTopic = true
	s.owner = ms.newAuthorizer("", &p)
}

func (s *jobSender) checkPermissions(m, due *message.Message) error {
	if err := s.owner.mayAll(access.Write, m.Destination); err != nil {
		return err
	}
	*due = *s.owner.stripForgedOrigin(due, nil)
	return s.owner.mayRoute(m.Destination, due, nil)
}

// refuses reports whether the owner of the job m lacks the permissions for its delivery, or they are unknown. A migration
// asks, because the new broker checks only the migration's user.
func (s *jobSender) refuses(ctx context.Context, ms *master, m *message.Message) bool {
	m = ms.dottedMessage(m)
	due := *m
	err := s.maySend(ms, m, &due)
	for errors.Is(err, errJobWaits) && s.awaited != nil {
		select {
		case <-s.awaited:
			err = s.maySend(ms, m, &due)
		case <-ctx.Done():
			return true
		}
	}
	unknown := errors.Is(err, errJobWaits) || errors.Is(err, errPermissionsPending)
	return unknown || broker.KindOf(err) == broker.KindSecurity
}

// checkFormerOwner refuses a salvaged job that its sender may no longer send, because the salvage's user becomes its owner.
func (a *authorizer) checkFormerOwner(m *message.Message) error {
	if _, salvaged := m.Property(propOwner); !salvaged || !a.Migrates() {
		return nil
	}
	var sender jobSender
	if !sender.refuses(a.Ctx, a.master, m) {
		return nil
	}
	return broker.Errorf(broker.KindInvalidArgument, "send", "the user who scheduled the message may not send it here: restore that permission, or pass --merge to send it anyway")
}

// mayManage checks that the user may see or remove a scheduled message. Seeing it needs the read
// permission for its destination, and removing it needs the admin permission. Users may do both
// with their own messages. In ActiveMQ, a user who may manage one scheduled message may manage all.
func (a *authorizer) mayManage(right access.Right, m *message.Message) error {
	if !a.enabled() {
		return nil
	}
	if owner, ok := m.Property(propOwner); ok {
		if user := a.Principal.Load().User; user.Proven() && owner == user.User {
			return nil
		}
	}
	return a.mayInspect(right, m.Destination)
}

// mayRemove is mayManage for a stored job. Only operators can remove a job whose header cannot be
// decoded.
func (a *authorizer) mayRemove(j *store.Job) error {
	if !a.enabled() {
		return nil
	}
	m, err := message.DecodeHeader(j.Header)
	if err != nil {
		return &broker.Error{Kind: broker.KindInternal, Op: "remove job", Detail: jobName(j.ID), Err: err}
	}
	return a.mayManage(access.Delete, m)
}
