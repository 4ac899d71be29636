package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// profiles is the directory for CPU profiles. If it is empty, no profiles are taken.
var profiles string

// profile starts CPU profiles of Quorate's nodes if -profiles is set. The files are named
// master-WORK.pprof and slaveN-WORK.pprof, where N is the node's number. Profiling lasts for the
// workload's send time, and end waits for it to finish.
func profile(s system, work string, l load) (end func()) {
	q := nodes(s)
	if q == nil || profiles == "" {
		return func() {}
	}
	if o, ok := s.(*quorateClient); ok && o.openWire {
		work += "-openwire"
	}
	if _, ok := s.(*javaClients); ok {
		work += "-java"
	}
	if _, ok := s.(*overAMQP); ok {
		work += "-amqp"
	}
	if q.otherBuild {
		work += "-other"
	}
	var wg sync.WaitGroup
	for i := range q.stomp {
		wg.Go(func() {
			if err := q.profile(i, work, l); err != nil {
				log.Printf("profile of node %d: %v", i, err)
			}
		})
	}
	return wg.Wait
}

// nodes returns the Quorate cluster behind s, or nil if s is another broker.
func nodes(s system) *quorate {
	var of server = s
	if o, ok := s.(*overAMQP); ok {
		of = o.server
	}
	if j, ok := s.(*javaClients); ok {
		of = j.system
	}
	if q, ok := of.(interface{ nodes() *quorate }); ok {
		return q.nodes()
	}
	return nil
}

func (q *quorate) profile(i int, work string, l load) error {
	role := fmt.Sprintf("slave%d", i)
	if c, err := dialStomp(q.stomp[i], ""); err == nil {
		c.Close()
		role = "master"
	}
	socket := filepath.Join(q.dir, fmt.Sprintf("n%d", i), "quorate.sock")
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}}
	defer client.CloseIdleConnections()
	r, err := client.Get(fmt.Sprintf("http://node/debug/pprof/profile?seconds=%d", max(1, int(l.time.Seconds()))))
	if err != nil {
		return err
	}
	defer r.Body.Close()
	word, _, _ := strings.Cut(work, " consumer")
	f, err := os.Create(filepath.Join(profiles, role+"-"+strings.ReplaceAll(word, ", ", "")+".pprof"))
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(f, r.Body)
	return err
}
