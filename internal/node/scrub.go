package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
)

const (
	// The rates at which a node reads its data, in bytes per second.
	backgroundRate = 4 << 20
	requestedRate  = 64 << 20 // while an operator waits

	// The scrubber pauses before each pass, for scrubPauseFactor times the duration of the previous one.
	scrubPauseFactor = 10
	minScrubPause    = 20 * time.Second
	maxScrubPause    = 6 * time.Hour

	// checksFile holds the console.Integrity as JSON. It is in the directory of the state that it describes.
	checksFile = "CHECKS"
	// maxScrubDamaged limits console.Integrity.ScrubDamaged.
	maxScrubDamaged = 10
)

// checkResults holds the results of the scrubber and of verifications.
type checkResults struct {
	saving  sync.Mutex
	current atomic.Pointer[console.Integrity]
}

func (c *checkResults) get() console.Integrity {
	return *cmp.Or(c.current.Load(), &console.Integrity{})
}

// loadCheckResults reads the results of earlier runs. If they are unreadable, the checks are repeated.
func (n *Node) loadCheckResults() {
	var i console.Integrity
	f, err := n.env.FS.Open(filepath.Join(n.stateDir(), checksFile))
	if err == nil {
		err = errors.Join(json.NewDecoder(io.LimitReader(f, maxVerifyBytes)).Decode(&i), f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("Cannot read the results of earlier checks", "file", checksFile, "error", err)
	}
	if err != nil || i.Since.IsZero() {
		i = console.Integrity{Since: n.env.Now()}
	}
	n.checks.current.Store(&i)
}

// recordCheck changes the results and saves them.
func (n *Node) recordCheck(change func(*console.Integrity)) {
	n.checks.saving.Lock()
	defer n.checks.saving.Unlock()
	i := n.checks.get()
	change(&i)
	n.checks.current.Store(&i)
	b, err := json.Marshal(i)
	if err == nil {
		err = disk.ReplaceFile(n.env.FS, n.stateDir(), checksFile, b, vfs.DiskWriteCategory("node"))
	}
	if err != nil { // the store and the log report a failing disk
		n.log.Debug("Cannot save the results of the checks", "error", err)
	}
}

// warnMissingState reports a state that was lost while the node was stopped. If the log is complete,
// replaying it would hide the loss. A node creates its index before its log.
func (n *Node) warnMissingState() {
	_, noLog := n.env.FS.Stat(filepath.Join(n.cfg.Store.Dir, disk.LogDir))
	_, notAside := n.env.FS.Stat(n.stateDir() + disk.DamagedSuffix)
	if noLog == nil && notAside != nil && store.LacksIndex(n.env.FS, n.stateDir()) {
		n.log.Warn("The index of the store is missing: rebuilding it from the log or from another node", "directory", n.stateDir())
	}
}

// A scrubTarget is the stored data of a member or of a standby node.
type scrubTarget interface {
	scrubFiles(context.Context, *scrub.Pass) error
	repairFile(path string, err error)
}

func (n *Node) scrubFiles(ctx context.Context, p *scrub.Pass) error {
	return errors.Join(n.store.Scrub(ctx, p), n.replica.Scrub(p))
}

func (n *Node) repairFile(path string, err error) {
	if strings.HasPrefix(path, n.stateDir()+string(filepath.Separator)) {
		n.store.Damaged(path, err)
	} else {
		n.repairReplicaFile(path, err)
	}
}

func (f *standbySite) scrubFiles(ctx context.Context, p *scrub.Pass) error {
	return f.follower.Scrub(ctx, p)
}

func (f *standbySite) repairFile(path string, err error) {
	f.follower.Damaged(fmt.Errorf("%s: %w", path, err))
}

// runScrubber reads all stored data again and again, until ctx is done.
func (n *Node) runScrubber(ctx context.Context, target scrubTarget) error {
	lastProblem := ""
	for pause := minScrubPause; timing.Sleep(ctx, cmp.Or(n.env.ScrubPause, pause)) == nil; {
		began := time.Now()
		_, err := n.scrub(ctx, target, backgroundRate)
		pause = min(max(scrubPauseFactor*time.Since(began), minScrubPause), maxScrubPause)
		if err != nil && ctx.Err() == nil && err.Error() != lastProblem {
			lastProblem = err.Error()
			log := n.log.Info
			if _, ok := errors.AsType[*fs.PathError](err); ok { // the next pass will probably stop at the same file
				log = n.log.Warn
			}
			log("The scrubber did not complete its pass, and will start again", "reason", err)
		}
	}
	return nil
}

// scrub reads all stored data once, and starts the repair of each damaged file. It returns the first of
// their names.
func (n *Node) scrub(ctx context.Context, target scrubTarget, rate int64) (damaged []string, err error) {
	known := n.checks.get().ScrubDamaged
	pass := scrub.NewPass(ctx, rate, func(path string, err error) {
		if !slices.Contains(known, path) {
			n.log.Error("The scrubber found a damaged file", "file", path, "error", err.Error()) // without Pebble's stack trace
		}
		if len(damaged) < maxScrubDamaged && !slices.Contains(damaged, path) {
			damaged = append(damaged, path)
		}
		target.repairFile(path, err)
	})
	if rate == backgroundRate && n.replica != nil {
		pass.YieldTo(func() uint64 { return uint64(n.replica.Status().LastIndex) })
	}
	if err = target.scrubFiles(ctx, pass); err == nil {
		n.recordCheck(func(i *console.Integrity) { i.Scrubbed, i.ScrubDamaged = n.env.Now(), damaged })
	}
	return damaged, err
}

// addIntegrity adds the results of the checks and the state of the repair to a status.
func (n *Node) addIntegrity(s *console.Status, st *replica.Status) {
	d := n.damage()
	if files := n.repair.damagedFiles(); len(files) > 0 && d.Problem == "" {
		d.Problem = "the repair of " + files[0] + " is in progress"
	}
	s.Damage = console.Damage{Problem: cmp.Or(d.Problem, st.Damage), Lost: d.Lost, Repairs: d.Repairs}
	if d.Problem != "" {
		s.AddNote(console.NoteDamaged, "this node has damaged data: "+d.Problem)
	}
	for i, m := range s.Members {
		s.Members[i].Damaged = m.MemberName == st.MemberName && s.Damage.Problem != "" ||
			slices.ContainsFunc(st.Peers, func(p replica.PeerStatus) bool {
				return p.MemberName == m.MemberName && p.Up && (p.Damaged || p.Unrepaired)
			})
	}
	if s.Integrity = n.checks.get(); s.Integrity.Differs() {
		s.AddNote(console.NoteReplicasDiffer, s.Integrity.Verification.String())
	}
}
