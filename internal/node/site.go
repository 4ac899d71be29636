package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/security/protection"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// A standbySite is a node of a standby site. It replicates from another cluster instead of being a
// member of one. It reports its progress and accepts no clients. [internal/cluster/standby/DESIGN.md]
type standbySite struct {
	*Node
	follower *standby.Follower
	leaders  []standby.Leader
	key      *nodekey.Key  // stays the node's key after a promotion, so the former primary site can pin it now
	promoted chan struct{} // closed when the site is promoted
	once     sync.Once
}

// errStandby is returned by a standby node for operations that need a master.
var errStandby = fmt.Errorf("%w: it is a standby of another cluster; to promote it, run quorate site promote", console.ErrNotMaster)

// isStandby reports whether this node replicates from another cluster.
func (n *Node) isStandby() (bool, error) {
	if len(n.cfg.Store.Follow) == 0 {
		return false, nil
	}
	member, err := standby.Member(n.env.FS, n.cfg.Store.Dir)
	if member && err == nil {
		n.log.Warn(memberNote)
	}
	return !member, err
}

const memberNote = "This node has its own store, so it does not replicate from the cluster in `follow`. To make it a standby, stop it and run quorate site follow"

// runStandby replicates from another cluster until ctx is done, the node is asked to stop, or the
// site is promoted. After a promotion it returns ErrAgain.
func (n *Node) runStandby(ctx context.Context, endpoint net.Listener, err error) error {
	f := &standbySite{Node: n, promoted: make(chan struct{}), leaders: n.leaders()}
	if err == nil {
		err = f.open()
	}
	if err != nil && isTransient(err) {
		return n.awaitDisk(ctx, endpoint, err)
	}
	if err != nil {
		return errors.Join(err, endpoint.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n.removeClones()
	n.removeHistory() // it may belong to the cluster of which this directory was a member
	n.loadCheckResults()
	n.model = n.modelOf(f)
	var wg sync.WaitGroup
	wg.Go(func() {
		s := console.New(f, n.log)
		s.Mount("/members", refusing(errStandby))
		n.generated.mount(s)
		s.Mount("/api/", web.Local(n.model))
		s.Wrap(n.withDrops)
		if err := s.Run(ctx, endpoint); err != nil {
			n.log.Warn("The management socket is closed", "error", err)
		}
	})
	wg.Go(func() {
		_ = n.serveConsole(ctx, n.model, &sitelink.Server{Key: f.key, Members: func() []nodekey.Public { return nil }})
	})
	wg.Go(func() { _ = n.runScrubber(ctx, f) })
	wg.Go(func() { _ = n.watchAccess(ctx) })
	for _, c := range n.certificates() {
		wg.Go(func() { c.Watch(ctx, n.log) })
	}
	err = f.run(ctx)
	cancel()
	wg.Wait()
	return err
}

func (f *standbySite) open() (err error) {
	if f.follower, err = standby.Open(f.config()); err != nil {
		return err
	}
	if f.key, err = replica.OpenKey(f.env.FS, f.cfg.Store.Dir, f.log); err != nil {
		return errors.Join(err, f.follower.Close())
	}
	return nil
}

// run replicates until it is stopped, and promotes the site on request.
func (f *standbySite) run(ctx context.Context) error {
	run, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- f.follower.Run(run) }()
	select {
	case err := <-done:
		if ctx.Err() != nil {
			err = nil
		}
		if errors.Is(err, standby.ErrRepaired) {
			f.log.Info("The damaged data was replaced: restarting this node")
			err = ErrAgain
		}
		if err = errors.Join(err, f.follower.Close()); err != nil && isTransient(err) {
			return f.awaitSpace(ctx, err)
		}
		return err
	case <-f.stop:
		stop()
		<-done
		return f.follower.Close()
	case <-f.promoted:
	}
	stop()
	<-done
	s, err := f.follower.Promote()
	if err = errors.Join(err, f.follower.Close()); err != nil {
		return fmt.Errorf("promote this site: %w", err)
	}
	f.log.Warn("An operator promoted this standby site: restarting as the primary site", "position", s.Position, "cluster", fmt.Sprintf("%x", s.Cluster))
	return ErrAgain
}

// awaitSpace logs the disk failure and returns ErrAgain when the disk has recovered.
func (f *standbySite) awaitSpace(ctx context.Context, why error) error {
	f.fail(why)
	tick := time.NewTicker(diskRetryInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.stop:
			return nil
		case <-tick.C:
		}
		err := f.probeDisk()
		if err == nil {
			f.log.Warn("The disk has recovered: restarting this node")
			return ErrAgain
		}
		f.log.Debug("The disk has not recovered yet", "error", err)
	}
}

func (f *standbySite) config() standby.Config {
	s := f.cfg.Store
	host, _ := os.Hostname()
	return standby.Config{
		FS: f.env.FS, Dir: s.Dir, Leaders: f.leaders, Reader: "site " + host + ":" + s.Dir, Now: f.env.Now, Logger: f.log,
		Store: store.Options{FS: f.env.FS, Memory: f.cfg.MemoryLimit, GenerationLog: s.GenerationSize, Cache: indexCache(f.cfg), OpenTables: f.files.index, Logger: f.log, Fatal: f.fail},
		Log:   wal.Options{FS: f.env.FS, SegmentSize: s.SegmentSize, CacheBytes: limits.LogMemory.Of(f.cfg.MemoryLimit)},
	}
}

// Promote implements model.Follower. The node restarts immediately as the primary site.
func (f *standbySite) Promote(ctx context.Context, force bool) error {
	running := f.checkPrimaryStopped(ctx) // first, because the store may fail during this wait
	var damage error
	if running == nil && !force {
		damage = f.follower.CheckMessages(ctx)
		running = f.checkPrimaryStopped(ctx) // the scrub may have taken minutes
	}
	if err := cmp.Or(f.failure(), f.follower.CanPromote()); err != nil {
		return fmt.Errorf("this node cannot be promoted: %w", err)
	}
	var refusals []error // all of them, because force overrides all
	if running != nil && !force {
		refusals = append(refusals, fmt.Errorf("%w: messages that the primary site confirms from now on would be lost. Stop its nodes first, or force the promotion", running))
	}
	if damage != nil {
		refusals = append(refusals, fmt.Errorf("this node may lack messages: %w. Start the primary site and wait for the repair, promote another standby node, or force the promotion", damage))
	}
	// With a duplex connector, the promoted node would refuse to start.
	if !force || slices.ContainsFunc(f.cfg.Networks, func(n config.Network) bool { return n.Duplex }) {
		refusals = append(refusals, f.checkName())
	}
	if err := errors.Join(refusals...); err != nil {
		return err
	}
	f.once.Do(func() { close(f.promoted) })
	return nil
}

// checkName returns an error if the primary site had another brokerName at the last checkpoint. Only the other broker may
// know of a bridge, so the check does not depend on this node's connectors.
func (f *standbySite) checkName() error {
	file := f.copiedFile(disk.BrokerNameFile)
	primary, _ := os.ReadFile(file) // an old checkpoint has no such file
	if len(primary) == 0 || string(primary) == f.cfg.BrokerName {
		return nil
	}
	return fmt.Errorf("a promotion would strand the messages that bridged brokers keep for the primary site, whose brokerName is %.100q: "+
		"give this node that name, and restart it. If the primary site has no bridges or was renamed, delete %s instead", primary, file)
}

// copiedFile returns the path of a record that came with the last checkpoint.
func (f *standbySite) copiedFile(name string) string {
	return filepath.Join(store.Place(f.env.FS, filepath.Join(f.cfg.Store.Dir, disk.StateDir)), name)
}

// checkPrimaryStopped returns an error if the primary site accepts clients or might do so. It
// queries all nodes concurrently, because an unreachable node can use up the whole timeout.
func (f *standbySite) checkPrimaryStopped(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(siteTimeout))
	defer cancel()
	type answer struct {
		master string
		err    error
	}
	answers := make(chan answer, len(f.leaders))
	for _, l := range f.leaders {
		wg.Go(func() {
			var st console.Status
			var connected atomic.Bool // a node that accepts a new connection may only be slow
			trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) { connected.CompareAndSwap(false, err == nil) }}
			remote := l.Source.(*backup.Remote)
			remote.Client.CloseIdleConnections()
			err := remote.Ask(httptrace.WithClientTrace(ctx, trace), http.MethodGet, "/cluster", &st)
			switch {
			case err == nil && hasQuorum(&st):
				err = fmt.Errorf("%s has a quorum, so it may elect a master at any moment", l.Name)
			case err == nil:
			case isUnreachable(err) && !connected.Load():
				err = nil
			default:
				err = fmt.Errorf("%s is running, but it is unknown whether it serves clients (%w)", l.Name, err)
			}
			answers <- answer{st.Master, err}
		})
	}
	var doubt error
	for range f.leaders {
		a := <-answers
		if a.master != "" {
			return fmt.Errorf("%s still serves clients", a.master)
		}
		doubt = cmp.Or(doubt, a.err)
	}
	return doubt
}

// hasQuorum reports whether a node and its connected members are enough for an election.
func hasQuorum(st *console.Status) bool {
	up := 0
	for _, m := range st.Members {
		if m.Up {
			up++
		}
	}
	return up >= max(st.Quorum, 1)
}

// isUnreachable reports whether the error of a request that has not connected means that no server responded.
func isUnreachable(err error) bool {
	_, failed := errors.AsType[net.Error](err)
	return failed && !errors.Is(err, syscall.ECONNRESET) // a quick reset fails the dial
}

// siteTimeout is the time without a response after which the replication lag is unknown. An idle
// primary site responds ten times per second.
const siteTimeout = 5 * time.Second

// Status implements console.Node.
func (f *standbySite) Status() console.Status {
	s, st := f.cfg.Store, f.follower.Status()
	late, entries := st.Behind(f.env.Now())
	if silent := f.env.Now().Sub(st.Heard); st.Problem == "" && !st.Fetching && !st.Heard.IsZero() && silent > siteTimeout {
		st.Problem = fmt.Sprintf("%s: no answer for %v", st.Leader, silent.Round(time.Second))
	}
	out := console.Status{
		Broker: f.cfg.BrokerName, Version: f.version, PID: os.Getpid(), Started: f.started, Node: s.MemberName(),
		Election: string(s.Election), Replicas: s.Replicas, ConfiguredReplicas: s.Replicas, Quorum: s.Quorum(),
		Guarantee: "this node accepts no clients: it is a standby of " + strings.Join(s.Follow, ", "),
		Role:      console.Following, Ready: st.Problem == "" && st.Damage == "" && !st.Fetching && !st.Heard.IsZero(), Reason: st.Problem,
		Position: uint64(st.Position), Committed: uint64(st.Last), Applied: uint64(st.Position),
		Store: console.Store{Directory: s.Dir, IndexBytes: st.Disk, RetainedLogBytes: st.Retained, Queues: st.Queues, Messages: int64(st.Messages)},
		Site:  &console.Site{Leader: st.Leader, Last: uint64(st.Last), Behind: entries, BehindMillis: late.Milliseconds(), Fetching: st.Fetching, Problem: st.Problem},
	}
	out.Key = f.key.Public().String()
	out.Integrity, out.Damage.Problem = f.checks.get(), st.Damage
	out.Site.Unknown, out.Site.Undated = !out.Ready, !st.Dated()
	copied, _ := os.ReadFile(f.copiedFile(disk.SeparatorsFile)) // most sites have none
	if m := &f.cfg.Messaging; strings.Trim(string(copied), m.Virtual.PathSeparators) != "" && !m.SeparatorOff() {
		out.AddNote(console.NoteStandbyUnsuited, fmt.Sprintf("this node would exit at its promotion, because it lacks the path separator %.20q of the primary site: add destinationPathSeparatorPlugin, and restart the node", copied))
	}
	if lacking := protection.In(protection.Required, f.follower.Record).Without(f.guard.Load().Protections()); len(lacking) > 0 {
		out.AddNote(console.NoteStandbyUnsuited, fmt.Sprintf("this node would serve no clients after its promotion, because it lacks the %s that the primary site requires: add them to its configuration", lacking))
	}
	if err := f.checkName(); err != nil {
		out.AddNote(console.NoteStandbyUnsuited, err.Error())
	}
	f.mu.Lock()
	out.Console = f.Node.mu.console
	f.mu.Unlock()
	switch failure := f.failure(); {
	case failure != nil:
		out.Role, out.Ready, out.Reason, out.Fault = console.Failed, false, failure.Error(), true
	case st.Fetching:
		out.Reason = "copying a checkpoint from the primary site"
	case st.Heard.IsZero() && out.Reason == "":
		out.Reason = "no response from the primary site yet"
	}
	if st.Damage != "" {
		out.Reason = strings.TrimSuffix("its data is damaged ("+st.Damage+"); "+out.Reason, "; ")
	}
	return out
}

// Serving implements model.Node.
func (f *standbySite) Serving() (*master.Broker, error) { return nil, errStandby }

// Transfer implements model.Node.
func (f *standbySite) Transfer(context.Context, string) error { return errStandby }

// Lift implements model.Lifter.
func (f *standbySite) Lift(context.Context, protection.Set, bool) error {
	return errors.New("a standby site has the requirements of its primary site: change them there, or after the promotion")
}

// Drain implements model.Drainer.
func (f *standbySite) Drain(context.Context, string, bool) error { return errStandby }

// Figures implements model.Node. A standby node has no raft metrics.
func (f *standbySite) Figures() model.Figures {
	out := model.Figures{DiskSize: -1, DiskRoom: -1, Certificates: f.ownCertificates()}
	if u, err := f.env.FS.GetDiskUsage(f.cfg.Store.Dir); err == nil {
		out.DiskSize, out.DiskRoom = int64(u.TotalBytes), int64(u.AvailBytes)
	}
	return out
}

// Copies implements model.Copied. It returns nil, because backups are taken from the primary site.
func (f *standbySite) Copies() backup.Source { return nil }

// Succeeded implements model.Successor.
func (n *Node) Succeeded() (*standby.Succession, error) {
	return standby.Succeeded(n.env.FS, filepath.Clean(n.cfg.Store.Dir))
}
