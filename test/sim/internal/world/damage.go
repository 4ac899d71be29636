package world

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
	"github.com/quorate/quorate/internal/testkit/memdisk"
)

// watermarkLag is the age from which a node must detect the loss of a flushed entry.
const watermarkLag = 500 * ms

// damageFiles applies one fault of a round with damaged files.
func (w *World) damageFiles(master *host) {
	switch n := w.rng.IntN(10); {
	case n == 0:
		w.replaceCluster()
	case n < 3:
		w.damageSecondCopy(master)
	case n < 5:
		w.damageMessages(master)
	default:
		w.damageHost(oneOf(w.rng, master, w.other(master)))
	}
}

// mayLoseData reports whether every host has recovered from its last loss of data.
func (w *World) mayLoseData() bool {
	return (w.wiped == nil || w.isVoter(w.wiped)) && !slices.ContainsFunc(w.hosts, func(h *host) bool { return !h.repaired() || h.hasBadPage() })
}

// hasBadPage reports whether a file of the log has an unreadable page. No check reads a segment that waits for its
// reuse, so the host can count as repaired, and be damaged again at its next start.
func (h *host) hasBadPage() bool {
	return slices.ContainsFunc(filesOf(h.mem, storeDir+"/log"), func(name string) bool {
		f, err := h.mem.Open(name)
		if err != nil {
			return false // the node has just removed it
		}
		_, err = io.Copy(io.Discard, f)
		return err != nil
	})
}

// damageHost damages one file of a host, while its node runs or after a crash. The caller starts the node.
func (w *World) damageHost(h *host) {
	if !w.mayLoseData() {
		return
	}
	if w.rng.IntN(2) == 0 {
		h.kill(w.rng.IntN(101))
	}
	kinds := map[string][]string{} // so that many files of one kind do not crowd out the others
	for _, name := range filesOf(h.mem, storeDir) {
		dir, _, _ := strings.Cut(strings.TrimPrefix(path.Dir(name)+"/", storeDir+"/"), "/")
		kinds[dir+path.Ext(name)] = append(kinds[dir+path.Ext(name)], name)
	}
	if len(kinds) > 0 {
		h.damageDetectably(oneOf(w.rng, kinds[oneOf(w.rng, slices.Sorted(maps.Keys(kinds))...)]...))
	}
}

// damageDetectably damages a file, unless a crash would then leave a log that has lost only the entries
// above its watermark. That loss is outside the guarantees.
func (h *host) damageDetectably(name string) {
	how, at := h.chooseDamage(name)
	trial := h.mem.Cut(memdisk.Loss{})
	before, _ := replica.VerifyLog(trial, storeDir)
	_ = trial.Damage(name, how, at) // the file may not be durable yet
	if after, err := replica.VerifyLog(trial, storeDir); err != nil || after.Last == before.Last {
		h.damage(name, how, at)
	}
}

// chooseDamage prefers the end of the written part of a file, where the newest data is.
func (h *host) chooseDamage(name string) (how memdisk.Damage, at int) {
	r, used := h.w.rng, max(len(bytes.TrimRight(h.read(name), "\x00")), 1)
	return oneOf(r, memdisk.Damages...), used - 1 - r.IntN(oneOf(r, used, used, min(used, 2000)))
}

func (h *host) damage(name string, how memdisk.Damage, at int) {
	h.w.story.logf(h.name, "DAMAGE: %s has %s at offset %d", name, how, at)
	if err := h.mem.Damage(name, how, at); err != nil {
		h.w.checker.violation("%v", err)
	}
	if h.damaged = true; !strings.HasPrefix(name, storeDir+"/log/") || h.process != nil {
		h.scrubDue = time.Now().Add(time.Second)
	}
}

// damageMessages damages pending messages: one in the master's spill, one in a store, or a different one
// in each of three stores.
func (w *World) damageMessages(master *host) {
	hosts, dir, kinds := []*host{master}, "/store", memdisk.Damages
	switch w.rng.IntN(4) {
	case 0:
		dir = "/spill"
	case 1:
		hosts[0] = w.other(master)
	case 2:
		hosts, kinds = w.hosts[:3], []memdisk.Damage{memdisk.FlipBit, memdisk.ZeroPage, memdisk.Unreadable}
	}
	bodies, consume := w.load.Stock(dir == "/store")
	time.Sleep(time.Second)
	w.flushStores()
	for i, h := range hosts {
		for _, name := range filesOf(h.mem, storeDir+dir) {
			if at := bytes.Index(h.read(name), bodies[10+20*i][100:140]); at >= 0 {
				h.damage(name, oneOf(w.rng, kinds...), at)
			}
		}
	}
	if len(hosts) == 1 && hosts[0] == master && dir == "/store" && w.rng.IntN(2) == 0 {
		w.wipeDuringRepair(master)
	}
	if w.rng.IntN(2) == 0 {
		w.recoverCluster("repair before a consumer finds the damage")
	}
	consume()
}

// wipeDuringRepair gives a slave an empty disk, and lets it ask for a snapshot while the master waits for
// the good copy of a body from the other slaves.
func (w *World) wipeDuringRepair(master *host) {
	h := w.other(master)
	for _, o := range w.hosts {
		if o != master && o != h {
			w.net.Delay(master.name, o.name, 100*ms, 100*ms)
		}
	}
	h.kill(0)
	w.story.logf(h.name, "loses its disk")
	w.wiped, h.mem, h.durableIndex = h, memdisk.New(), 0
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end) && master.up() && master.process.store.Damage().Missing == 0; {
		time.Sleep(5 * ms)
	}
	h.start()
	time.Sleep(time.Second)
}

// flushStores makes the state of all nodes durable, as a side effect of a digest.
func (w *World) flushStores() bool {
	return !slices.ContainsFunc(w.hosts, func(h *host) bool {
		l := h.process
		return !h.up() || !l.do(recoveryTimeout, func() { w.checker.checkDigest(l) })
	})
}

// damageSecondCopy lets a bare majority confirm messages, and then damages the logs of its slaves. All
// slaves start before the master, which has the only intact copy.
func (w *World) damageSecondCopy(master *host) {
	if i := slices.IndexFunc(w.hosts, (*host).hasBadPage); i >= 0 {
		w.story.logf(w.hosts[i].name, "still has an unreadable page, so a further fault could damage a majority")
		return
	}
	slaves := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h == master })
	w.rng.Shuffle(len(slaves), func(i, j int) { slaves[i], slaves[j] = slaves[j], slaves[i] })
	for _, h := range slaves[w.nodes/2:] {
		h.kill(100)
	}
	for range 3 {
		w.hurry()
	}
	master.kill(w.rng.IntN(101))
	settled := w.rng.IntN(2) == 0
	if settled {
		time.Sleep(watermarkLag + w.latency[1] + 4*w.flush)
	}
	for _, h := range slaves[:w.nodes/2] {
		stopped := settled && w.rng.IntN(3) == 0 && h.up()
		if l := h.process; stopped {
			l.draining, l.stopping = true, true
			l.cancel()
			<-l.dead
		}
		h.kill(w.rng.IntN(101))
		segments := slices.DeleteFunc(filesOf(h.mem, storeDir+"/log"), func(name string) bool { return path.Ext(name) != ".wal" })
		names := segments[len(segments)-1:]
		if !settled {
			h.damageDetectably(names[0])
			continue
		}
		if !stopped && w.rng.IntN(2) == 0 {
			names = append(names, storeDir+"/WATERMARK")
		}
		for _, name := range names {
			how, at := h.chooseDamage(name)
			h.damage(name, how, at)
		}
	}
	for _, h := range slaves {
		h.start()
	}
	time.Sleep(5 * time.Second)
}

// repaired reports whether the host has no damage left. The node must say so, and a copy of the disk
// must pass a verification.
func (h *host) repaired() bool {
	if !h.up() {
		return !h.damaged
	}
	l := h.process
	if l.node.Status().Damage != "" || l.store.Damage().Problem != "" {
		return false
	}
	if !h.damaged || time.Since(h.verifiedAt) < time.Second || !h.scrubbed() || !h.w.isVoter(h) {
		return !h.damaged
	}
	h.verifiedAt = time.Now()
	disk := h.mem.Cut(memdisk.Loss{})
	_, err := replica.VerifyLog(disk, storeDir)
	err = errors.Join(err, errors.Join(replica.VerifyFiles(disk, storeDir)...), store.Verify(disk, storeDir+"/store", io.Discard))
	h.w.story.logf(h.name, "the files are verified: %v", err)
	h.damaged, h.durableIndex = err != nil, 0
	return !h.damaged
}

// scrubbed reports whether the scrubber has made a pass without findings since the last damage.
func (h *host) scrubbed() bool {
	var result console.Integrity
	_ = json.Unmarshal(h.read(storeDir+"/store/CHECKS"), &result) // the next pass replaces a damaged file
	return !result.Scrubbed.Before(h.scrubDue) && len(result.ScrubDamaged) == 0
}

// replaceCluster recovers a new cluster from the best store, and lets the former majority return. It must
// not elect a master, neither beside the recovered node nor after that node is gone.
func (w *World) replaceCluster() {
	// A recovery ignores the membership changes in the log, so every store must have flushed the last one.
	changed := w.checker.changedAt
	lags := func(h *host) bool { return !h.up() || h.process.node.Status().Applied < changed }
	if slices.ContainsFunc(w.hosts, lags) || !w.flushStores() || w.checker.changedAt != changed {
		return
	}
	var best *host
	var end replica.Position
	for _, h := range w.hosts {
		h.kill(w.rng.IntN(101))
		log, _ := wal.Verify(h.mem, storeDir+"/log") // the node reports any error
		if p := (replica.Position{Term: log.Term, Index: log.Last}); !p.Less(end) {
			best, end = h, p
		}
	}
	w.story.logf(best.name, "is recovered as a new cluster")
	w.load.ClusterRecovered()
	s, err := replica.Survey(best.mem, storeDir)
	if err == nil {
		err = errors.Join(best.mem.Remove(storeDir+"/IDENTITY"), replica.Refound(best.mem, storeDir, s.Identity.Cluster))
	}
	if err != nil {
		w.checker.violation("recover %s: %v", best.name, err)
	}
	former := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h == best })
	best.start()
	for began := time.Now(); !best.serves(); time.Sleep(100 * ms) {
		if time.Since(began) > maxLeaderless {
			w.checker.violation("the recovered node does not serve")
		}
	}
	if w.rng.IntN(2) == 0 { // only the former members dial
		best.process.node.SetAddresses(nil)
	}
	delay := oneOf(w.rng, w.latency[1], 250*ms)
	for range 2 {
		for _, h := range former {
			w.net.Delay(h.name, best.name, delay, delay)
			h.start()
		}
		for end := time.Now().Add(3*time.Second + 50*w.flush); time.Now().Before(end); time.Sleep(20 * ms) {
			if slices.ContainsFunc(former, func(h *host) bool { return h.up() && h.process.node.Status().Leader != 0 }) {
				w.checker.violation("the replaced cluster has a master")
			}
		}
		for _, h := range w.hosts {
			h.kill(0)
		}
	}
	for _, h := range former {
		h.mem, h.durableIndex = memdisk.New(), 0
	}
}

// read returns the content of a file up to an unreadable page, or nil if the file is missing.
func (h *host) read(name string) (b []byte) {
	if f, err := h.mem.Open(name); err == nil {
		b, _ = io.ReadAll(f)
	}
	return b
}

// filesOf returns the paths of the non-empty files below a directory, in order.
func filesOf(fs vfs.FS, dir string) (all []string) {
	names, _ := fs.List(dir)
	for _, name := range names {
		name = fs.PathJoin(dir, name)
		if s, err := fs.Stat(name); err == nil && s.IsDir() {
			all = append(all, filesOf(fs, name)...)
		} else if err == nil && s.Size() > 0 {
			all = append(all, name)
		}
	}
	return all
}
