package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/password"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
)

// The management socket has these routes for the generated login. Other members can reach only the last two.
//
//	POST /password/show     returns a console.Login
//	POST /password/reset    returns a new console.Login
//	GET  /members/password  returns this node's password, if the cluster has its hash
//	PUT  /members/password  makes the master merge a passwordOffer into the cluster's record
const memberPasswordPath = "/members/password"

// passwordRecord names the cluster record with the password.Record.
const passwordRecord = "console-password"

const (
	publishTimeout  = 10 * time.Second // longer than an election
	publishInterval = time.Second
)

var errNoRecords = errors.New("this node has not joined a cluster yet, or no master has served since the upgrade")

// recordsLevel is the format level from which a store has cluster records.
const recordsLevel = 8

// A passwordOffer has the passwords of a node's file. A node that is joining does not know yet whether they belong to another
// cluster, so the master decides that.
type passwordOffer struct {
	password.Record
	Cluster uint64 `json:"cluster,omitempty"` // as in password.File
}

// generatedLogin is the console login that a node generates on request; see package password.
type generatedLogin struct {
	n *Node

	saving  sync.Mutex // held from reading the file until its successor is in use
	merging sync.Mutex // held from reading the cluster's record until its successor is applied

	mu struct {
		sync.Mutex
		file password.File
	}
}

func (g *generatedLogin) load() {
	file, err := password.Load(g.n.cfg.DataDir)
	if err != nil {
		g.n.log.Warn("Cannot read this node's copy of the generated console password: quorate password show replaces it", "error", err)
	}
	if err := disk.KeepSecret(vfs.Default, filepath.Join(g.n.cfg.DataDir, password.FileName)); err != nil {
		g.n.log.Warn("Cannot make this node's files private", "error", err)
	}
	g.use(file)
}

func (g *generatedLogin) file() password.File {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.file
}

func (g *generatedLogin) use(file password.File) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.file = file
}

// table returns nil on a standby node, and until this node knows its cluster. A joining node has the store before that.
func (g *generatedLogin) table() *membership.Table {
	if g.n.replica == nil {
		return nil
	}
	return g.n.replica.Status().Table
}

// published returns the cluster's record. The record in a restored store does not count,
// because the former cluster may have reset the password later.
func (g *generatedLogin) published() password.Record {
	if g.table() == nil || master.HasForeignRecords(g.n.store, g.n.recoveryID()) {
		return password.Record{}
	}
	r, err := password.ParseRecord(g.n.store.Record(passwordRecord))
	if err != nil {
		g.n.log.Warn("The cluster's generated console password is unusable: run quorate password reset", "error", err)
	}
	return r
}

// valid returns the passwords that this node accepts.
func (g *generatedLogin) valid() password.Record {
	return g.published().Merge(g.inThisCluster(g.file()).Known)
}

// inThisCluster returns the file for this node's cluster. A reused data directory must not open another cluster, not even a
// restored one, because the file may have missed a reset.
func (g *generatedLogin) inThisCluster(file password.File) password.File {
	table := g.table()
	if table == nil {
		return file
	}
	id := table.Cluster
	own := membership.Family(id)
	if membership.Chosen(id) { // it has the family of the former cluster
		own = binary.BigEndian.Uint64(id[:8]) ^ binary.BigEndian.Uint64(id[8:])
	}
	if file.Cluster != 0 && file.Cluster != own {
		file.Known = password.Record{}
	}
	file.Cluster = own
	return file
}

func (g *generatedLogin) accepts(text string) bool { return g.valid().Accepts(text) }

// unpublished reports whether this node has a valid password that the cluster lacks.
func (g *generatedLogin) unpublished() bool { return !g.valid().Equal(g.published()) }

// update merges the cluster's record into this node's file, and then applies change. A full disk must not close the
// console, so the result is used even if it cannot be saved.
func (g *generatedLogin) update(change func(*password.File)) password.File {
	g.saving.Lock()
	defer g.saving.Unlock()
	old := g.file()
	next := g.inThisCluster(old)
	next.Known = next.Known.Merge(g.published())
	change(&next)
	unchanged := next.Password == old.Password && next.Known.Equal(old.Known)
	if unchanged && (next.Cluster == old.Cluster || len(next.Known.Hashes) == 0) {
		return old
	}
	if err := next.Save(g.n.cfg.DataDir); err != nil {
		g.n.log.Warn("Cannot save the generated console password: after a restart, this node may print another one", "error", err)
	}
	g.use(next)
	return next
}

// refresh is update without a change.
func (g *generatedLogin) refresh() password.File { return g.update(func(*password.File) {}) }

// mount adds the routes to a management socket.
func (g *generatedLogin) mount(s *console.Server) {
	s.Mount("POST /password/show", g.commandHandler("password-show", g.current))
	s.Mount("POST /password/reset", g.commandHandler("password-reset", g.reset))
	s.Mount("GET "+memberPasswordPath, http.HandlerFunc(g.serveCopy))
	s.Mount("PUT "+memberPasswordPath, http.HandlerFunc(g.serveMerge))
}

// commandHandler returns a handler that publishes the result of choose, and responds with it.
func (g *generatedLogin) commandHandler(action string, choose func(context.Context) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		login := console.Login{User: web.GeneratedUser}
		var unpublished error
		for !g.accepts(login.Password) { // repeats if this node learns of a later reset
			login.Password = choose(r.Context())
			unpublished = g.publish(r.Context())
		}
		if unpublished != nil {
			login.Unpublished = unpublished.Error()
		}
		user, source := console.Caller(r.Context())
		g.n.Changed(console.Change{User: user, Source: source, Do: action, On: "console"})
		_ = json.NewEncoder(w).Encode(login) // an error means that the client has disconnected
	}
}

// current returns this node's password, or else that of another member, or else a new one.
func (g *generatedLogin) current(ctx context.Context) string {
	if file := g.refresh(); file.Known.Accepts(file.Password) {
		return file.Password
	}
	copied := g.copyOfMember(ctx)
	return g.update(func(file *password.File) {
		switch {
		case file.Known.Accepts(file.Password): // set by a concurrent command
		case file.Known.Accepts(copied):
			file.Password = copied
		default:
			file.Password, file.Known = file.Known.Another()
		}
	}).Password
}

func (g *generatedLogin) reset(context.Context) string {
	return g.update(func(file *password.File) { file.Password, file.Known = file.Known.Replacement(g.n.env.Now()) }).Password
}

// copyOfMember returns a valid password that another member has, or "".
func (g *generatedLogin) copyOfMember(ctx context.Context) string {
	if len(g.published().Hashes) == 0 {
		return ""
	}
	for _, m := range members(g.n.replica.Status()) {
		var theirs string
		if m.Up && g.ask(ctx, m.MemberName, http.MethodGet, nil, &theirs) == nil && g.accepts(theirs) {
			return theirs
		}
	}
	return ""
}

// publish adds this node's passwords to the cluster's record, and waits until this node has applied that change.
func (g *generatedLogin) publish(ctx context.Context) error {
	if g.n.store == nil || !g.unpublished() {
		return nil
	}
	if g.n.store.Level() < recordsLevel {
		return errNoRecords
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(publishTimeout))
	defer cancel()
	file := g.refresh()
	own := passwordOffer{file.Known, file.Cluster}
	err := g.ask(ctx, forward.Master, http.MethodPut, own, new(struct{}))
	if errors.Is(err, errThisNode) {
		err = g.merge(ctx, own)
	}
	for err == nil && g.unpublished() {
		err = timing.Sleep(ctx, redialInterval)
	}
	return err
}

// keepCurrent copies the cluster's record to the file, and publishes a password that the cluster could not store before.
func (g *generatedLogin) keepCurrent(ctx context.Context) error {
	for timing.Sleep(ctx, publishInterval) == nil {
		g.refresh()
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
	answer := json.NewDecoder(io.LimitReader(response.Body, store.MaxRecord))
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
	own := g.file().Password
	if !g.published().Accepts(own) {
		own = ""
	}
	_ = json.NewEncoder(w).Encode(own) // the other node reports a broken stream
}

func (g *generatedLogin) serveMerge(w http.ResponseWriter, r *http.Request) {
	var theirs passwordOffer
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, store.MaxRecord)).Decode(&theirs)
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
func (g *generatedLogin) merge(ctx context.Context, offer passwordOffer) error {
	if _, err := g.n.masterBroker(); err != nil {
		return err
	}
	more := g.inThisCluster(password.File{Known: offer.Record, Cluster: offer.Cluster}).Known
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
