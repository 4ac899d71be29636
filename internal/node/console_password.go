package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/password"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/storage/store"
)

// The management socket has these routes for the generated login. Other members can reach only the last two.
//
//	POST /password/show     returns a console.Login
//	POST /password/reset    returns a new console.Login
//	GET  /members/password  returns this node's password.Secret, if the cluster has its hash
//	PUT  /members/password  makes the master merge a password.Record into the cluster's
const memberPasswordPath = "/members/password"

// passwordRecord names the cluster record with the password.Record.
const passwordRecord = "console-password"

const (
	publishTimeout  = 10 * time.Second // longer than an election
	publishInterval = time.Second
	maxPasswordBody = 4 << 10
)

var errNoRecords = errors.New("this node has not joined a cluster yet, or a member still runs an earlier release")

// storesRecords reports whether the store has reached the format level of cluster records.
func (n *Node) storesRecords() bool { return n.store != nil && n.store.Level() >= 8 }

// generatedLogin is the console login that a node generates on request; see package password.
type generatedLogin struct {
	n *Node

	command sync.Mutex // held during a show or a reset
	merging sync.Mutex // held from reading the cluster's record until its successor is applied

	mu struct {
		sync.Mutex
		own password.Secret
	}
}

func (g *generatedLogin) load() {
	own, err := password.Load(g.n.cfg.DataDir)
	if err != nil {
		g.n.log.Warn("Cannot read this node's copy of the generated console password: quorate password show replaces it", "error", err)
	}
	g.use(own)
}

func (g *generatedLogin) own() password.Secret {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.own
}

func (g *generatedLogin) use(s password.Secret) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.own = s
}

// published returns the cluster's record. A standby node has none.
func (g *generatedLogin) published() password.Record {
	if g.n.store == nil {
		return password.Record{}
	}
	r, err := password.ParseRecord(g.n.store.Record(passwordRecord))
	if err != nil {
		g.n.log.Warn("The cluster's generated console password is unusable: run quorate password reset", "error", err)
	}
	return r
}

// valid returns the passwords that this node accepts.
func (g *generatedLogin) valid() password.Record { return g.published().Merge(g.own().Record()) }

func (g *generatedLogin) accepts(text string) bool { return g.valid().Accepts(text) }

// unpublished reports whether this node has a valid password that the cluster lacks.
func (g *generatedLogin) unpublished() bool {
	own := g.own().Password
	return own != "" && g.accepts(own) && !g.published().Accepts(own)
}

// mount adds the routes to a management socket.
func (g *generatedLogin) mount(s *console.Server) {
	s.Mount("POST /password/show", g.commandHandler("password-show", g.current))
	s.Mount("POST /password/reset", g.commandHandler("password-reset", func(context.Context) password.Secret {
		return g.valid().Replacement(g.n.env.Now())
	}))
	s.Mount("GET "+memberPasswordPath, http.HandlerFunc(g.serveCopy))
	s.Mount("PUT "+memberPasswordPath, http.HandlerFunc(g.serveMerge))
}

// commandHandler returns a handler that makes the result of choose this node's password, and publishes it.
func (g *generatedLogin) commandHandler(action string, choose func(context.Context) password.Secret) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		g.command.Lock()
		defer g.command.Unlock()
		var unpublished error
		for settled := false; !settled; {
			g.keep(choose(r.Context()))
			unpublished = g.publish(r.Context())
			settled = g.accepts(g.own().Password) // otherwise this node has just learned of a later reset
		}
		login := console.Login{User: web.GeneratedUser, Password: g.own().Password}
		if unpublished != nil {
			login.Unpublished = unpublished.Error()
		}
		user, source := console.Caller(r.Context())
		g.n.Changed(console.Change{User: user, Source: source, Do: action, On: "console"})
		_ = json.NewEncoder(w).Encode(login) // an error means that the client has disconnected
	}
}

// keep makes s this node's password. A full disk must not close the console, so s is used even if it cannot be saved.
func (g *generatedLogin) keep(s password.Secret) {
	if s == g.own() {
		return
	}
	if err := s.Save(g.n.cfg.DataDir); err != nil {
		g.n.log.Warn("Cannot save the generated console password: after a restart, this node may print another one", "error", err)
	}
	g.use(s)
}

// current returns this node's password, or else that of another member, or else a new one.
func (g *generatedLogin) current(ctx context.Context) password.Secret {
	if own := g.own(); g.accepts(own.Password) {
		return own
	}
	published := g.published()
	if len(published.Hashes) > 0 {
		for _, m := range members(g.n.replica.Status()) {
			var theirs password.Secret
			if m.Up && g.ask(ctx, m.Seat, http.MethodGet, nil, &theirs) == nil && published.Accepts(theirs.Password) {
				return theirs
			}
		}
	}
	return published.Another()
}

// publish adds this node's password to the cluster's record, and waits until this node has applied that change.
func (g *generatedLogin) publish(ctx context.Context) error {
	if g.n.store == nil || !g.unpublished() {
		return nil
	}
	if !g.n.storesRecords() {
		return errNoRecords
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(publishTimeout))
	defer cancel()
	own := g.own().Record()
	err := g.ask(ctx, forward.Master, http.MethodPut, own, new(struct{}))
	if errors.Is(err, errThisNode) {
		err = g.merge(ctx, own)
	}
	for err == nil && g.unpublished() {
		err = timing.Sleep(ctx, redialInterval)
	}
	return err
}

// publishLater publishes a password that was generated while the cluster could not store it.
func (g *generatedLogin) publishLater(ctx context.Context) error {
	for timing.Sleep(ctx, publishInterval) == nil {
		if err := g.publish(ctx); err != nil {
			g.n.log.Debug("The other nodes do not accept the generated console password yet", "error", err)
		}
	}
	return nil
}

// ask sends a request for memberPasswordPath to a member, and decodes the answer into out. It returns
// errThisNode if the member is this node.
func (g *generatedLogin) ask(ctx context.Context, member, method string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(publishTimeout))
	defer cancel()
	stream, err := g.n.model.Reach(ctx, member)
	if err != nil {
		return err
	}
	if stream == nil {
		return errThisNode
	}
	defer stream.Close()
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, method, memberPasswordPath, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := forward.Over(stream).RoundTrip(forward.WithCaller(r, forward.Caller{Port: forward.Socket}))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer := json.NewDecoder(io.LimitReader(response.Body, maxPasswordBody))
	if response.StatusCode == http.StatusOK {
		return answer.Decode(out)
	}
	var problem api.Problem
	if answer.Decode(&problem) != nil {
		problem.Error = response.Status
	}
	return fmt.Errorf("%s answers: %s", member, problem.Error)
}

var errThisNode = errors.New("the member is this node")

func (g *generatedLogin) serveCopy(w http.ResponseWriter, _ *http.Request) {
	own := g.own()
	if !g.published().Accepts(own.Password) { // the cluster may still have unencrypted links
		own = password.Secret{}
	}
	_ = json.NewEncoder(w).Encode(own) // the other node reports a broken stream
}

func (g *generatedLogin) serveMerge(w http.ResponseWriter, r *http.Request) {
	var theirs password.Record
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxPasswordBody)).Decode(&theirs)
	if err == nil {
		err = g.merge(r.Context(), theirs)
	}
	if err != nil {
		refusing(err)(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(struct{}{}) // as above
}

// merge adds passwords to the cluster's record. Only the master can do that. If ctx ends first, the outcome is unknown.
func (g *generatedLogin) merge(ctx context.Context, more password.Record) error {
	if _, err := g.n.masterBroker(); err != nil {
		return err
	}
	if !g.n.storesRecords() {
		return errNoRecords
	}
	applied := make(chan error, 1)
	g.merging.Lock()
	var b store.Batch
	b.SetRecord(passwordRecord, g.published().Merge(more).String())
	g.n.storeForTerm(g.n.replica.Status().Term).Propose(&b, func(_ store.Result, err error) {
		g.merging.Unlock()
		applied <- err
	})
	select {
	case err := <-applied:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
