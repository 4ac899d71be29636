package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// profiles is the directory in which CPU profiles are saved. If it is empty, they are not saved.
var profiles string

// A nodeProfile is the CPU profile of one node during a measurement.
type nodeProfile struct {
	role string // "master" or "slave"
	data []byte
	err  error
	cpu  float64 // seconds that the node used according to the kernel
}

// profile starts CPU profiles of Quorate's nodes if the load asks for them. The function end waits
// for the profiles, and returns them in the order of the nodes. The saved files are named
// master-WORK.pprof and slaveN-WORK.pprof, where N is the node's number.
func profile(s system, work string, l load) (end func() []nodeProfile) {
	q := nodes(s)
	if q == nil || !l.profile {
		return func() []nodeProfile { return nil }
	}
	work = strings.NewReplacer(", ", "", " ", "").Replace(strings.Split(work, " consumer")[0])
	if g, ok := s.(*goClients); ok && g.protocol == openWire {
		work += "-openwire"
	}
	if _, ok := s.(*overAMQP); ok {
		work += "-amqp"
	}
	if q.route != toMaster {
		work += "-relayed"
	}
	if q.otherBuild {
		work += "-other"
	}
	var wg sync.WaitGroup
	all := make([]nodeProfile, len(q.console))
	for i := range all {
		wg.Go(func() {
			p, name := nodeProfile{role: "slave"}, fmt.Sprint("slave", i)
			if q.serves(i) {
				p.role, name = "master", "master"
			}
			if p.data, p.err = q.profile(i, l.time); p.err == nil && profiles != "" {
				p.err = os.WriteFile(filepath.Join(profiles, name+"-"+work+".pprof"), p.data, 0o644)
			}
			if p.err != nil {
				log.Printf("profile of node %d: %v", i, p.err)
			}
			all[i] = p
		})
	}
	return func() []nodeProfile {
		wg.Wait()
		return all
	}
}

// nodes returns the Quorate cluster behind s, or nil if s is another broker.
func nodes(s system) *quorate {
	var of server = s
	switch clients := s.(type) {
	case *overAMQP:
		of = clients.server
	case *overMQTT:
		of = clients.server
	case *goClients:
		of = clients.broker
	}
	if q, ok := of.(interface{ nodes() *quorate }); ok {
		return q.nodes()
	}
	return nil
}

// profile returns a CPU profile of node i. The profile lasts at least a second longer than the send
// time, so that it includes the deferred work.
func (q *quorate) profile(i int, send time.Duration) ([]byte, error) {
	return q.debug(i, fmt.Sprintf("profile?seconds=%.0f", math.Ceil(send.Seconds())+1))
}

// debug returns one of the profiles of node i.
func (q *quorate) debug(i int, profile string) ([]byte, error) {
	socket := filepath.Join(q.dir, fmt.Sprintf("n%d", i), "quorate.sock")
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}}
	defer client.CloseIdleConnections()
	r, err := client.Get("http://node/debug/pprof/" + profile)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("request a profile: %s", r.Status)
	}
	return io.ReadAll(r.Body)
}
