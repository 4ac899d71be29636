package disks

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
)

// A fileKind selects one file or directory of a store.
type fileKind struct {
	name    string
	pattern string // below the store directory; the last match is damaged
	logged  string // a regular expression by which the log may name the damage instead of the file's name

	body      bool // the damage hits the body of a pending message
	noContent bool // the only damage is removal
	optional  bool // an intact node may lack the file, so its removal is not reported
	member    bool // a standby site has no such file
}

var (
	closedSegment   = fileKind{name: "closed-segment", pattern: "log/*.wal", logged: logDamage}
	retainedSegment = fileKind{name: "retained-segment", pattern: "store/*/*.seg", body: true}
	spillTable      = fileKind{name: "spill", pattern: "spill/*/*.sst"}

	fileKinds = []fileKind{
		{name: "body-table", pattern: "store/*/*.sst", body: true},
		{name: "newest-table", pattern: "store/*/*.sst"},
		{name: "manifest", pattern: "store/*/MANIFEST-*", logged: stateDamage},
		{name: "options", pattern: "store/*/OPTIONS-*"},
		{name: "current", pattern: "store/CURRENT"},
		{name: "manifest-marker", pattern: "store/*/marker.manifest.*", noContent: true, logged: stateDamage},
		{name: "format-marker", pattern: "store/*/marker.format*", noContent: true, logged: stateDamage},
		{name: "index-directory", pattern: "store/index-*", noContent: true, logged: stateDamage},
		{name: "state-directory", pattern: "store", noContent: true, logged: stateDamage},
		{name: "log-directory", pattern: "log", noContent: true, logged: logDamage},
		closedSegment,
		{name: "newest-segment", pattern: "log/*.wal", logged: logDamage},
		{name: "identity", pattern: "IDENTITY", member: true},
		{name: "watermark", pattern: "WATERMARK", member: true},
		{name: "peers", pattern: "PEERS", member: true, optional: true},
		{name: "founding", pattern: "FOUNDING", member: true, optional: true},
	}
)

// A node cannot know the name of every file that it has lost.
const (
	logDamage   = `\blog\b.*(damaged|corrupt|missing|lost)`
	stateDamage = `\b(store|state|index)\b.*(damaged|corrupt|missing|lost)`
)

// A harm is a kind of damage.
type harm string

const (
	flip     harm = "flip"
	zero     harm = "zero"
	truncate harm = "truncate"
	remove   harm = "remove"
)

// apply damages a file in place: at the bytes of target if the file has them, and otherwise in the
// middle of its data.
func (h harm) apply(path string, target []byte) error {
	if h == remove {
		return os.RemoveAll(path)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	at := bytes.Index(data, target)
	if at <= 0 {
		at = len(bytes.TrimRight(data[:len(bytes.TrimRight(data, "\x00"))/2], "\x00")) - 1 // padding has no checksum
	}
	if h == truncate {
		return os.Truncate(path, int64(at))
	}
	patch := []byte{data[at] ^ 4}
	if h == zero {
		patch = make([]byte, min(4096, len(data)-at))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(patch, int64(at))
	return errors.Join(err, f.Close())
}

// A damageRun damages one file of one node.
type damageRun struct {
	number int
	file   fileKind
	harm   harm
	role   string // master, slave or standby
	state  string // running or stopped
}

func (r damageRun) String() string {
	return fmt.Sprintf("%03d-%s-%s-%s-%s", r.number, r.file.name, r.harm, r.role, r.state)
}

// noticeable reports whether the node must report the damage. The other runs only require the repair.
func (r damageRun) noticeable() bool {
	switch {
	case r.file.name == "options" && r.state == "stopped": // the file has no checksum, and each start replaces it
		return false
	case r.file.name == "watermark" && r.state == "running": // the node overwrites the file several times a second
		return false
	case r.file.name == "newest-segment" && r.role == "standby" && r.state == "stopped": // it confirms nothing, and fetches a lost end again
		return false
	}
	return r.harm != remove || !r.file.optional
}

// A damageGroup is a cluster and its successive runs.
type damageGroup struct {
	runs                                   []damageRun
	backlog                                int // bytes
	nodes                                  int
	zooKeeper, allClients, standby, retain bool
}

func (g damageGroup) String() string {
	name := fmt.Sprintf("%03d-%d-nodes", g.runs[0].number, g.nodes)
	for i, set := range []bool{g.zooKeeper, g.allClients, g.standby, g.retain} {
		if set {
			name += []string{"-zookeeper", "-allclients", "-standby", "-retain"}[i]
		}
	}
	return name
}

const runsPerCluster = 8

// combine returns every possible run for the given files and roles, in random order.
func combine(rng *rand.Rand, files []fileKind, roles, states []string) (runs []damageRun) {
	for _, file := range files {
		for _, h := range []harm{flip, zero, truncate, remove} {
			for _, role := range roles {
				for _, state := range states {
					if (h == remove || !file.noContent) && (role != "standby" || !file.member) {
						runs = append(runs, damageRun{file: file, harm: h, role: role, state: state})
					}
				}
			}
		}
	}
	rng.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
	return runs
}

// planDamage returns all combinations for the members, and a sample for the standby site. The seed
// decides on which kind of cluster each one runs.
func planDamage(seed uint64) (groups []damageGroup) {
	rng := rand.New(rand.NewPCG(seed, 2))
	members, states := []string{"master", "slave"}, []string{"running", "stopped"}
	add := func(g damageGroup, runs []damageRun) {
		for g.runs = range slices.Chunk(runs, runsPerCluster) {
			i := len(groups)
			g.nodes, g.zooKeeper, g.allClients = 3, i%2 == 1, i%5 == 3
			if g.backlog = smallBacklog; g.retain || i%3 == 0 {
				g.backlog = largeBacklog
			}
			if i%9 == 4 {
				g.nodes = 5
			}
			groups = append(groups, g)
		}
	}
	add(damageGroup{}, append(combine(rng, fileKinds, members, states), combine(rng, []fileKind{spillTable}, members[:1], states[:1])...))
	groups[2].standby = true
	add(damageGroup{retain: true}, combine(rng, []fileKind{retainedSegment}, members, states))
	add(damageGroup{standby: true}, combine(rng, fileKinds, []string{"standby"}, states)[:2*runsPerCluster])
	rng.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })
	for i, g := range groups {
		for k := range g.runs {
			g.runs[k].number = i*runsPerCluster + k + 1
		}
	}
	return groups
}
