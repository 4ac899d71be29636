package disturb

import (
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	pauseTime  = 8 * time.Second
	freezeTime = 15 * time.Second // until a watchdog kills the frozen broker
	backlog    = 10               // messages that wait during the crashes
)

// crashes says how often a program is killed. Each number exceeds the default limits of redeliveries, and a JVM starts slowly.
var crashes = map[programKind]int{python: 25, plainJava: 15, springBoot: 10}

// A disturbance is a block of rows in the table. Its function fails the test if it had no effect.
type disturbance struct {
	name     string
	nature   nature
	apply    func(*scene)
	proxied  bool
	elements string // of <broker>

	silencesMaster bool // a cluster replaces its master, although that has closed no connection
}

// A nature says what a disturbance does to the connections of the applications.
type nature int

const (
	delay   nature = iota // all connections can survive
	silence               // the same, but a client of a cluster cannot tell it from a dead master
	outage                // all connections end, at either product
)

var (
	masterKilled    = disturbance{name: "kill", nature: outage, apply: (*scene).killMaster}
	masterFrozen    = disturbance{name: "freeze", nature: outage, apply: (*scene).freezeMaster, silencesMaster: true}
	masterRestarted = disturbance{name: "restart", nature: outage, apply: (*scene).restartMaster}
)

var disturbances = []disturbance{
	stall(3, delay),
	stall(9, silence),
	stall(25, silence),
	{name: "pause", nature: silence, apply: (*scene).pauseMaster, silencesMaster: true},
	{name: "flush", nature: silence, apply: (*scene).delayFlush, silencesMaster: true},
	{name: "crash", nature: outage, apply: (*scene).crashRepeatedly},
	{name: "full", nature: delay, apply: (*scene).fillStore, elements: smallStore},
	masterKilled,
	masterFrozen,
	masterRestarted,
}

// stall holds back the traffic of the applications and the bridge, while the counterpart continues.
func stall(seconds int, n nature) disturbance {
	return disturbance{name: fmt.Sprint("stall", seconds), nature: n, proxied: true, apply: func(s *scene) {
		var resumes []func() int
		for _, p := range s.proxies {
			resumes = append(resumes, p.Stall())
		}
		began, held := time.Now(), 0
		func() {
			defer func() {
				for _, resume := range resumes {
					held += resume()
				}
			}()
			s.hold(time.Duration(seconds) * time.Second)
			s.checkStalled(began)
		}()
		if held == 0 {
			s.t.Fatal("the stall has held nothing back")
		}
	}}
}

// checkStalled checks that messages were confirmed for each application since a time, and that none of them has arrived.
func (s *scene) checkStalled(began time.Time) {
	for _, a := range s.apps {
		if !a.fed() {
			continue
		}
		if !s.ledger.happened(began, a.name, sent) {
			s.t.Errorf("the broker has confirmed no message for %s during the stall", a.name)
		}
		if n := s.ledger.arrivals(a.name, began); n > 0 {
			s.t.Errorf("%s has received %d messages during the stall", a.name, n)
		}
	}
}

func (s *scene) pauseMaster() {
	master := s.system.master(s.ctx)
	must(s.t, master.Pause())
	s.hold(pauseTime)
	must(s.t, master.Resume())
}

func (s *scene) killMaster() {
	master := s.system.master(s.ctx)
	must(s.t, master.Kill())
	must(s.t, master.Start())
}

func (s *scene) freezeMaster() {
	master := s.system.master(s.ctx)
	must(s.t, master.Pause())
	s.hold(freezeTime)
	must(s.t, master.Kill())
	must(s.t, master.Start())
}

func (s *scene) restartMaster() {
	master := s.system.master(s.ctx)
	s.system.stop(s.ctx, master)
	must(s.t, master.Start())
}

// crashRepeatedly plays a supervisor that restarts the applications while their database is down. Each process dies at
// its first message, which is not at fault. Pauses count from the last start, because the starts take most of the time.
func (s *scene) crashRepeatedly() {
	s.settle(patience)
	s.killPrograms()
	s.startFeeding(backlog)()
	for _, p := range s.programs {
		s.crash(p)
	}
	s.start(nil, s.programs...)
	s.period.pausesFrom = time.Now()
	s.startFeeding(math.MaxInt)
}

func (s *scene) crash(p *program) {
	// waiting returns the index of an application that has met no message since a time. An ordinary subscription has no backlog.
	waiting := func(since time.Time) int {
		return slices.IndexFunc(p.apps, func(a application) bool { return a.role != subscriber && !s.ledger.happened(since, a.name, hangs) })
	}
	first := time.Now()
	for range crashes[p.apps[0].program] {
		began := time.Now()
		s.start([]string{"DATABASE_DOWN=1"}, p)
		within(s.ctx, 2*time.Second, func() bool { return waiting(began) < 0 }) // the backlog may have become dead letters
		must(s.t, p.Kill())
	}
	if i := waiting(first); i >= 0 {
		s.t.Errorf("%s has never crashed with a message", p.apps[i].name)
	}
}
