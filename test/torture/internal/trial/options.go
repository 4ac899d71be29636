// Package trial runs the torture test on one cluster. It starts the nodes on separate virtual
// hosts, sends mixed traffic, injects faults in rounds and checks the results.
package trial

import (
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/test/torture/internal/resident"
)

// Options configures a trial. It is passed to the trial's process as JSON.
type Options struct {
	Driver string // peers or zookeeper
	Nodes  int    // 3 or 5
	Seed   uint64
	For    time.Duration
	Rate   float64  // messages per second
	Faults []string // by name; empty: all

	OpenWire float64 // fraction of client connections that use OpenWire, 0 to 1
	AMQP     float64 // fraction that uses AMQP; the rest use STOMP
	MQTT     bool    // also run MQTT clients

	AllClients bool // every node accepts clients, and package resident checks their connections

	Dir    string // directory for all files of the run; it must not exist
	Memory int64  // limit of a node's resident memory in bytes; 0: no limit
	Survey int    // if not 0, inject each fault alone this many times and ignore For
	Crowd  int    // if not 0, run this many clients instead of mixed traffic, with a fault every 30 seconds
}

// Mode names the election driver, and the option clients="all" if the trial uses it.
func (o Options) Mode() string {
	if o.AllClients {
		return o.Driver + ",clients=all"
	}
	return o.Driver
}

// LogOf returns the path of a node's log file.
func (o Options) LogOf(node string) string { return filepath.Join(o.Dir, node+".log") }

// limits returns XML attributes for the store. Half of the seeds retain so little log that slaves
// often need snapshots. The others use the defaults.
func (o Options) limits() string {
	if rand.New(rand.NewPCG(o.Seed, 0)).IntN(2) == 0 {
		return `logSize="1 mb" logLimit="16 mb" generationSize="2 mb"`
	}
	return ""
}

// Retains reports whether the stores retain log segments although the message rate is low. Three
// of four seeds do, unless the trial measures times.
func (o Options) Retains() bool { return o.Seed%4 != 0 && o.Survey == 0 && o.Crowd == 0 }

// policies makes the broker find expired messages quickly, so that the checks need not wait for
// them.
const policies = `<destinationPolicy><policyMap><policyEntries>
      <policyEntry queue=">" expireMessagesPeriod="1000"/>
    </policyEntries></policyMap></destinationPolicy>`

// A State is a progress report of a trial.
type State struct {
	Phase      string
	Elapsed    time.Duration
	Left       time.Duration // remaining time of fault injection; the final checks follow
	Suffered   time.Duration // time from the first fault to the end of the last, including intermediate checks
	Master     string
	Term       uint64
	Confirmed  int
	Rate       float64 // confirmations per second since the previous state
	Faults     map[string]int
	Now        []string // active faults
	Gap        time.Duration
	GapBy      string                     // the faults of the round with the longest gap
	HealthyGap time.Duration              // the longest gap while a majority was healthy
	Recovery   time.Duration              // the longest time from the end of all faults to the next confirmed sends
	RecoveryBy string                     // the faults that preceded the longest recovery
	Gaps       map[string][]time.Duration // with Survey: the longest gap of each round, by fault
	Memory     int64                      // peak resident memory of any node
	Back       map[string][]time.Duration // with Crowd: the time until all clients have reconnected, by fault
	Changes    int                        // changes of master
	Residents  resident.Stats             // with AllClients
	Segments   SegmentStats
	Violations []string
	Done       bool
	Skipped    string // the reason why the trial was skipped
}
