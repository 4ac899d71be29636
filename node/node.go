// Package node is one running node, the only room that knows everybody: it
// opens the store and the replicated log, lets a driver of the election say
// when to stand, follows the role, and starts and stops the services that a
// master has. The order of promotion and demotion stands in reign.go, once.
package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/audit"
	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/console/web"
	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/oauth"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/logline"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/link"
	"github.com/quorate/quorate/store"
)

// A Node is one node. New makes it, Run runs it, once.
type Node struct {
	cfg       *config.Config
	report    *config.Report // that came with cfg
	messaging broker.Config  // without what belongs to a reign
	log       *slog.Logger
	version   string
	env       World
	started   time.Time
	files     fileBudget
	id        string // as ActiveMQ's lines show a broker

	audit       *audit.Log
	guard       atomic.Pointer[access.Guard] // nil: everybody may do everything
	realm       atomic.Pointer[access.Guard] // of the console; nil: it has no users of its own
	ldapQueried chan struct{}                // closed when a directory was asked for permissions
	space       diskSpace
	metrics     metrics
	model       *model.Model // what all consoles show
	store       *store.Store
	spill       *store.Spill
	replica     *replica.Node
	driver      driver
	backups     *backup.Keeper

	ldapQueriedOnce sync.Once // closes asked

	tokenKeys *oauth.Cache // the keys of token issuers

	splitBrainNote atomic.Pointer[string] // the warning of watchOtherSite
	restartOnce    sync.Once
	restart        chan struct{} // closed when the node has to start anew, as a person decided

	stopOnce sync.Once
	stop     chan struct{} // closed when a graceful stop was asked for
	done     chan struct{} // closed when Run has returned
	failed   chan error    // something that only a restart can mend

	storeStopped bool // told with the end of a reign; of the follower

	mu struct {
		sync.Mutex
		broker     *broker.Broker // while this node serves
		since      time.Time      // when it began to; zero: it does not
		console    string         // URL of the console; empty: it is closed
		connectors []*connector
		networks   *networks
		stopping   bool
		ports      string // why the connectors could not be opened; empty: they could
		failure    error
	}
}

// New makes a node of a configuration and the report on it, in a world. Nothing is opened yet. An error names
// the lines of the file that cannot be taken up.
func New(world World, cfg *config.Config, report *config.Report, log *slog.Logger, version string) (*Node, error) {
	messaging, err := Messaging(cfg)
	if err != nil {
		return nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	world = world.withDefaults()
	now := world.Now()
	n := &Node{
		files: newFileBudget(world.OpenFiles, inheritedFiles(), cfg.Store.Replicas-1),
		cfg:   cfg, report: report, messaging: messaging, log: log, version: version, env: world, started: now,
		id:          fmt.Sprintf("ID:%s-%d-%d-0:1", host, os.Getpid(), now.UnixMilli()),
		ldapQueried: make(chan struct{}), stop: make(chan struct{}), restart: make(chan struct{}), done: make(chan struct{}), failed: make(chan error, 1),
	}
	n.tokenKeys = oauth.NewCache(cfg.DataDir, log)
	n.guard.Store(cfg.Access)
	n.realm.Store(cfg.Console.Users)
	n.model = model.New(n, world.Now)
	return n, nil
}

// Run opens the node and runs it until ctx ends, or until a graceful stop is
// complete. An error is one that the operator has to mend, or ErrAgain.
func (n *Node) Run(ctx context.Context) error {
	defer close(n.done)
	endpoint, err := console.Listen(n.cfg.AdminSocket)
	if err != nil {
		return err
	}
	n.audit = audit.Open(n.cfg.Audit.File, n.cfg.Audit.Size, n.log)
	defer n.audit.Close()
	defer n.refreshTokenKeys(ctx)()
	if follows, err := n.isStandby(); err != nil || follows {
		return n.runStandby(ctx, endpoint, err)
	}
	if err := n.open(); err != nil {
		err = errors.Join(err, n.close())
		if isTransient(err) {
			return n.awaitDisk(ctx, endpoint, err)
		}
		endpoint.Close()
		return err
	}
	if why := n.checkPorts(); n.setPortProblem(why) {
		n.log.Warn("This node could not serve if it were elected: " + why)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	problems := make(chan error, 4)
	run := func(name string, f func(context.Context) error) {
		wg.Go(func() {
			if err := f(ctx); err != nil && !errors.Is(err, context.Canceled) {
				problems <- fmt.Errorf("%s: %w", name, err)
				cancel()
			}
		})
	}
	run("replication", n.replica.Run)
	run("election", n.driver.Run)
	run("management", func(ctx context.Context) error {
		s := console.New(n, n.log)
		s.Mount("/members", http.HandlerFunc(n.handleMembers))
		s.Mount("/api/", web.Local(n.model))
		return s.Run(ctx, endpoint)
	})
	run("console", func(ctx context.Context) error { return n.serveConsole(ctx, n.model) })
	run("disk", n.retryDisk)
	run("room", n.watchDiskSpace)
	run("copies", n.backups.Run)
	run("logins and permissions", n.watchAccess)
	for _, c := range n.certificates() {
		run("certificates", func(ctx context.Context) error { c.Watch(ctx, n.log); return nil })
	}
	run("ports", n.watchPorts)
	run("other site", n.watchOtherSite)
	n.runRoleLoop(ctx)
	cancel()
	wg.Wait()
	close(problems)
	err = n.close()
	for p := range problems {
		if !errors.Is(p, ErrAgain) || !n.stopRequested() {
			err = errors.Join(p, err)
		}
	}
	if !n.storeStopped {
		n.logLine(logline.StoreStopped, n.cfg.Store.Dir)
	}
	return err
}

// Stop begins a graceful stop, the mastership being handed over first, and
// returns at once. Run returns when it is complete.
func (n *Node) Stop() { n.stopOnce.Do(func() { close(n.stop) }) }

// told reports whether a graceful stop was asked for.
func (n *Node) stopRequested() bool {
	select {
	case <-n.stop:
		return true
	default:
		return false
	}
}

// Done is closed when Run has returned.
func (n *Node) Done() <-chan struct{} { return n.done }

// open opens store, log and driver, in this order.
func (n *Node) open() error {
	s := n.cfg.Store
	n.logStartup()
	n.logMessagingConfig()
	if err := durable.MakeDir(n.env.FS, s.Dir, 0o750); err != nil {
		return err
	}
	err := replica.Finished(n.env.FS, s.Dir)
	if err != nil {
		return fmt.Errorf("open the store in %s: %w", s.Dir, err)
	}
	n.store, err = store.Open(filepath.Join(s.Dir, storedir.State), store.Options{
		FS: n.env.FS, GenerationLog: s.GenerationSize, Spare: n.logHeadroom, Cache: s.CacheSize, OpenTables: n.files.index, Logger: n.log, Fatal: n.fail,
	})
	if err != nil {
		return fmt.Errorf("open the store in %s: %w", s.Dir, err)
	}
	// Its limit holds senders back: what was confirmed before is always taken.
	n.spill, err = store.OpenSpill(filepath.Join(s.Dir, storedir.Spill), store.SpillOptions{FS: n.env.FS, Spare: n.logHeadroom, OpenTables: n.files.spill, Logger: n.log})
	if err != nil {
		return fmt.Errorf("open the temporary store in %s: %w", s.Dir, err)
	}
	n.replica, err = replica.Open(replica.Config{
		Dir: s.Dir, Seat: s.Seat(), Replicas: s.Replicas, Names: s.Peers, Broker: n.cfg.BrokerName, Weight: s.Weight,
		Token: s.SecurityToken, Bind: bind(s), Advertise: advertise(s), Network: link.TCP{},
		TLS: n.replicationTLS(), TLSName: s.CertificateName, TLSOptional: s.PlainLinks,
		Machine: n.store, Reads: store.PayloadVersion, Logger: n.log, FS: n.env.FS,
		Limits: replicaLimits(s),
	})
	if err != nil {
		return fmt.Errorf("open the log in %s: %w%s", s.Dir, err, portOwnerSuffix(s.Bind, err))
	}
	if err := n.checkStandalone(); err != nil {
		return err
	}
	n.store.SetLog(storeLog{Node: n.replica})
	n.backups = n.newBackupKeeper()
	n.backups.Tidy()
	n.warnLimitsExceedDisk()
	n.driver, err = n.newDriver()
	return err
}

// bind gives where links are accepted. A node alone has none; its port is on
// loopback, and nobody is told of it.
func bind(s config.Store) string {
	if s.Election == config.Alone {
		return "127.0.0.1:0"
	}
	return s.Bind
}

// advertise gives where other nodes find this one's links.
func advertise(s config.Store) string {
	switch {
	case s.Election == config.Alone:
		return ""
	case s.ConnectURL != "":
		return s.ConnectURL
	case s.Election == config.Peers:
		return s.Self
	}
	return s.Hostname
}

func (n *Node) close() error {
	var err error
	if n.replica != nil {
		err = n.replica.Close()
	}
	if n.spill != nil {
		err = errors.Join(err, n.spill.Close())
	}
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	return err
}

// fail notes that the store can go on no more. The node stays up to tell so,
// and does not serve again until a person has restarted it.
func (n *Node) fail(err error) {
	n.mu.Lock()
	if n.mu.failure == nil {
		n.mu.failure = err
	}
	n.mu.Unlock()
	n.log.Error("The store failed: this node does not serve until it is restarted", "error", err)
	select {
	case n.failed <- err:
	default:
	}
}

func (n *Node) logLine(l *logline.Line, args ...any) { l.Log(n.log, args...) }
