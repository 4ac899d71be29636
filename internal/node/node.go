// Package node runs one broker node. It opens the store and the replicated log, runs the election
// driver, and starts the client services when the node becomes master. It is the only package that
// connects all of these parts.
//
// The file role.go reacts to role changes, and master.go defines the order in which services start
// on promotion and stop on demotion.
package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/cluster/wallclock"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/audit"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/oauth"
	"github.com/quorate/quorate/internal/security/webaccess"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/history"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Node is one broker node. Create it with New and call Run once.
type Node struct {
	cfg     *config.Config // as loaded at startup; running has the settings that a reload can change
	running atomic.Pointer[running]
	reload  reloadState
	log     *slog.Logger
	version string
	env     World // its Now is that of clock
	clock   *wallclock.Clock
	started time.Time
	files   fileBudget

	audit        *audit.Log
	guard        atomic.Pointer[access.Guard]     // nil if authentication is disabled
	realm        atomic.Pointer[access.Guard]     // console users; nil if the console has none of its own
	latestPolicy atomic.Pointer[webaccess.Policy] // see web.Config.LatestPolicy
	generated    generatedLogin
	ldapQueried  chan struct{} // closed after the first LDAP query for permissions
	space        diskSpace
	repair       repairState
	metrics      metrics
	model        *model.Model // shared by all management interfaces
	store        *store.Store
	history      *history.History // nil if it is turned off
	spill        *store.Spill
	replica      *replica.Node
	driver       driver
	backups      *backup.Keeper

	ldapQueriedOnce sync.Once // closes ldapQueried

	fingerprint fingerprint

	checks    checkResults
	verifying atomic.Pointer[verifyJob] // nil unless this node takes part in a verification

	requiring sync.Mutex // held from reading the records of the protections until their change is applied

	tokenKeys *oauth.Cache // signing keys of token issuers

	otherSiteNote atomic.Pointer[siteNote] // set by watchOtherSite
	restartOnce   sync.Once
	restart       chan struct{} // closed when an operator's command requires a restart

	edge      atomic.Pointer[edgeRole] // nil unless this node runs with clients="all"
	reporting sync.Mutex               // keeps the reports of reportEdge in order

	restartAsked atomic.Bool // Restart has been called
	stopIsFinal  atomic.Bool // Stop has been called, which overrides a restart

	askOnce   sync.Once
	stopAsked chan struct{} // closed when a graceful stop is requested
	stopOnce  sync.Once
	stop      chan struct{} // closed when the services have to stop: at the request, or after the edge is drained
	halted    chan struct{} // closed when the role loop has returned
	done      chan struct{} // closed when Run has returned
	failed    chan error    // failures that make the master step down

	transfers     chan transferRequest // served by the role loop
	management    *management
	failoverCache failoverCache
	lastTransfer  atomic.Pointer[console.Handover]
	beforeStop    *console.Handover // lastTransfer when stopAsked was closed
	edgeBacklogs  atomic.Pointer[edgeBacklogs]

	preferenceDelay, slowMasterDelay atomic.Pointer[string] // set by transferAutomatically

	storeStopped bool // the "store stopped" line was already logged; owned by the role loop

	mu struct {
		sync.Mutex
		broker     *master.Broker // nil unless this node is master
		since      time.Time      // when this node became master; zero if it is not master
		console    string         // URL of the console; empty if it is closed
		connectors []*connector
		networks   *networks
		stopping   bool
		ports      string // why the connectors cannot be opened; empty if they can
		failure    error

		relayMaster  *masterRole   // serves new relay streams; set earlier than broker
		relayChanged chan struct{} // closed when relayMaster changes; nil if nothing waits
	}
}

// New returns a node for cfg that uses the file system and clock of world. The report must be the
// one that was loaded with cfg. New opens nothing. An error names the invalid lines of the
// configuration file.
func New(world World, cfg *config.Config, report *config.Report, log *slog.Logger, version string) (*Node, error) {
	messaging, err := Messaging(cfg)
	if err != nil {
		return nil, err
	}
	world = world.withDefaults()
	clock := wallclock.New(world.Now)
	world.Now = clock.Now
	now := world.Now()
	n := &Node{
		files: newFileBudget(world.OpenFiles, inheritedFiles()+relayFiles(&cfg.Store), cfg.Store.Replicas-1),
		cfg:   cfg, log: log, version: version, env: world, clock: clock, started: now,
		ldapQueried: make(chan struct{}), stopAsked: make(chan struct{}), stop: make(chan struct{}), halted: make(chan struct{}),
		restart: make(chan struct{}), done: make(chan struct{}), failed: make(chan error, 1),
	}
	n.transfers = make(chan transferRequest)
	n.running.Store(&running{cfg: cfg, report: report, messaging: messaging})
	n.fingerprint.update(cfg.Fingerprints())
	n.fingerprint.updateAccess(cfg.Access)
	n.reload.done = make(chan struct{}, 1)
	n.tokenKeys = oauth.NewCache(cfg.DataDir, log)
	n.guard.Store(cfg.Access)
	n.realm.Store(cfg.Console.Users)
	n.generated.n = n
	n.model = n.modelOf(n)
	return n, nil
}

// Run opens the node and runs it until ctx is done or a graceful stop is complete. It returns
// ErrAgain to request a restart. Any other error needs an operator.
func (n *Node) Run(ctx context.Context) error {
	defer close(n.done)
	return n.restartOr(ctx, n.run(ctx))
}

func (n *Node) run(ctx context.Context) error {
	endpoint, err := console.Listen(n.cfg.AdminSocket)
	if err != nil {
		return err
	}
	n.audit = audit.Open(n.cfg.Audit.File, n.cfg.Audit.Size, n.log)
	defer n.audit.Close()
	n.generated.load()
	defer n.refreshTokenKeys(ctx)()
	defer n.watchConfig(ctx)()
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
	n.loadCheckResults()
	n.reload.store.Store(n.store)
	runPorts := n.preparePorts()
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var mu sync.Mutex // guards problems
	var problems []error
	run := func(name string, f func(context.Context) error) {
		wg.Go(func() {
			if err := f(ctx); err != nil && !errors.Is(err, context.Canceled) {
				mu.Lock()
				problems = append(problems, fmt.Errorf("%s: %w", name, err))
				mu.Unlock()
				cancel()
			}
		})
	}
	run("replication", n.replica.Run)
	run("election", n.runElection)
	run("management", func(ctx context.Context) error { return n.socketServer().Run(ctx, endpoint) })
	run("console", func(ctx context.Context) error { return n.serveConsole(ctx, n.model, n.siteServer()) })
	run("console password", n.generated.keepCurrent)
	run("charts", n.recordHistory)
	if n.history != nil {
		run("history", n.history.Run)
	}
	run("disk", n.retryDisk)
	run("restart", n.limitRestart)
	run("repair", n.runRepair)
	run("disk space", n.watchDiskSpace)
	run("sweeps", n.runSweeps)
	run("scrubber", func(ctx context.Context) error { return n.runScrubber(ctx, n) })
	run("daily verification", n.verifyDaily)
	run("copies", n.backups.Run)
	run("latest backup", n.adoptBackups)
	run("logins and permissions", n.watchAccess)
	run("required protections", n.watchProtections)
	for _, c := range n.certificates() {
		run("certificates", func(ctx context.Context) error { c.Watch(ctx, n.log); return nil })
	}
	run("ports", runPorts)
	run("connection counts", n.reportConnections)
	run("automatic transfers", n.transferAutomatically)
	run("other site", n.watchOtherSite)
	n.runRoleLoop(ctx)
	close(n.halted)
	cancel()
	wg.Wait()
	err = n.close()
	for _, p := range problems {
		if errors.Is(p, errReplaceState) {
			p = cmp.Or(n.setStateAside(), p)
		} else if errors.Is(p, errDiscardState) {
			p = cmp.Or(n.discardState(), p)
		}
		if !errors.Is(p, ErrAgain) || !n.stopRequested() {
			err = errors.Join(p, err)
		}
	}
	if !n.storeStopped {
		n.logLine(logging.StoreStopped, n.cfg.Store.Dir)
	}
	return err
}

// Stop starts a graceful stop and returns immediately. A master transfers leadership first, and a
// node with clients="all" moves its clients to other nodes. Run returns when the stop is complete.
func (n *Node) Stop() {
	n.stopIsFinal.Store(true)
	n.beginStop()
}

func (n *Node) beginStop() {
	n.askOnce.Do(func() {
		n.beforeStop = n.lastTransfer.Load()
		close(n.stopAsked)
	})
	if n.edge.Load() == nil {
		n.stopServices()
	}
}

// stopServices makes the role loop transfer leadership and return.
func (n *Node) stopServices() { n.stopOnce.Do(func() { close(n.stop) }) }

// stopRequested reports whether a graceful stop has begun.
func (n *Node) stopRequested() bool {
	select {
	case <-n.stopAsked:
		return true
	default:
		return false
	}
}

// Done returns a channel that is closed when Run has returned.
func (n *Node) Done() <-chan struct{} { return n.done }

// open opens the store, the log and the election driver, in this order.
func (n *Node) open() error {
	s := n.cfg.Store
	n.logStartup()
	n.logMessagingConfig()
	if err := disk.MakeDir(n.env.FS, s.Dir, 0o750); err != nil {
		return err
	}
	err := replica.Finished(n.env.FS, s.Dir)
	if err != nil {
		return fmt.Errorf("open the store in %s: %w", s.Dir, err)
	}
	options := store.Options{
		FS: n.env.FS, GenerationLog: s.GenerationSize, Spare: n.logHeadroom, Cache: indexCache(n.cfg), OpenTables: n.files.index, Logger: n.log, Fatal: n.fail,
		GenerationBodies: -1, // the log keeps its recent entries in memory
		RetainedLog:      n.retainedLog,
		Peers:            n.repairPeers,
		Memory:           n.cfg.MemoryLimit,
	}
	if n.env.StoreOptions != nil {
		n.env.StoreOptions(&options)
	}
	n.store, err = n.openStore(options)
	if err != nil {
		return fmt.Errorf("open the store in %s: %w", s.Dir, err)
	}
	n.clock.NotBefore(n.store.TermTime())
	n.openHistory()
	// The spill store has no size limit of its own. The temp limit blocks producers instead, so a
	// confirmed message can always be spilled.
	n.spill, err = store.OpenSpill(filepath.Join(s.Dir, disk.SpillDir), store.SpillOptions{FS: n.env.FS, Memory: n.cfg.MemoryLimit, Spare: n.logHeadroom, OpenTables: n.files.spill, Logger: n.log})
	if err != nil {
		return fmt.Errorf("open the temporary store in %s: %w", s.Dir, err)
	}
	n.replica, err = n.env.OpenReplica(replica.Config{
		Dir: s.Dir, MemberName: s.MemberName(), Replicas: s.Replicas, Names: s.Peers, Broker: n.cfg.BrokerName, Weight: s.Weight,
		Token: replicationToken(s), Bind: bind(s), Advertise: advertise(s), Network: link.TCP{},
		TLS: n.replicationTLS(), TLSName: s.CertificateName, TLSOptional: s.PlainLinks,
		Streams: n.streamHandlers(), Machine: n.store, Settings: n.reportedSettings, Logger: n.log, FS: n.env.FS,
		Limits: replicaLimits(n.cfg), Gossip: n.model.HistoryExchange(), Reads: store.FormatLevel, MinReads: store.PreviousLevel, Level: n.store.Level,
		Clock: n.clock, Suspect: func() { n.repair.suspect.Store(true) },
	})
	if err != nil {
		return fmt.Errorf("open the log in %s: %w%s", s.Dir, err, portOwnerSuffix(s.Bind, err))
	}
	if err := n.checkStandalone(); err != nil {
		return err
	}
	n.linkRepair()
	n.announcePreference()
	n.store.SetLog(storeLog{Node: n.replica})
	if n.history != nil {
		n.history.SetLog(n.replica)
	}
	n.backups = n.newBackupKeeper()
	n.backups.Tidy()
	n.removeClones()
	n.warnLimitsExceedDisk()
	n.driver, err = n.newDriver()
	return err
}

// bind returns the listen address for replication connections. A standalone node has no peers, so
// it listens on an unpublished loopback port.
func bind(s config.Store) string {
	if s.Election == config.Alone {
		return "127.0.0.1:0"
	}
	return s.Bind
}

// replicationToken returns the secret that a peer must prove. A standalone node uses a random one,
// because every local account can reach its port.
func replicationToken(s config.Store) string {
	if s.Election == config.Alone {
		return rand.Text()
	}
	return s.SecurityToken
}

// advertise returns the replication address that other nodes use to reach this node.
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
	if n.history != nil {
		n.history.Close()
	}
	return err
}

// fail records a fatal store error. The node keeps running so that it can report the error, but
// does not accept clients until it is restarted.
func (n *Node) fail(err error) {
	n.mu.Lock()
	if n.mu.failure == nil {
		n.mu.failure = err
	}
	n.mu.Unlock()
	n.log.Error("The store failed: this node does not accept clients until it is restarted", "error", err)
	select {
	case n.failed <- err:
	default:
	}
}

func (n *Node) logLine(l *logging.Line, args ...any) { l.Log(n.log, args...) }
