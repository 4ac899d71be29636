package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// pollers simulates ten open consoles and the usual monitoring systems, at their usual intervals. A
// console requests all of its paths every two seconds. The field n is the number of simulated
// clients. An entry with n == 1 is a monitoring system and polls every node.
var pollers = []struct {
	n     int
	every time.Duration
	paths []string
}{
	{4, 2 * time.Second, []string{"/api/v1/cluster", "/api/v1/queues?limit=50"}},
	{3, 2 * time.Second, []string{"/api/v1/cluster", "/api/v1/queues/%s", "/api/v1/queues/%s/why", "/api/v1/queues/%s/consumers"}},
	{3, 2 * time.Second, []string{"/api/v1/cluster", "/api/v1/cluster", "/api/v1/overview"}},
	{1, 15 * time.Second, []string{"/metrics?per_object=true"}},
	{1, 10 * time.Second, []string{"/admin/xml/queues.jsp", "/admin/xml/topics.jsp", "/admin/xml/subscribers.jsp"}},
	{1, 10 * time.Second, []string{
		"/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=*,destinationType=Queue,destinationName=*/QueueSize,EnqueueCount,ConsumerCount,DispatchCount,DequeueCount,ProducerCount,InFlightCount",
		"/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=bench",
	}},
	{1, time.Second, []string{"/livez", "/readyz", "/leaderz"}},
}

// monitors is like isolation, but the disturbance is open consoles and monitoring systems. A round
// has one long period, because they poll at intervals of several seconds.
func monitors(dir string, o options, w io.Writer) error {
	return measureFaults(dir, o, w, []fault{{"ten consoles and all monitoring systems", ownQueues, startPolling}}, o.load.time)
}

// polling is the disturbance that runs the pollers for every node.
type polling struct {
	harmless
	consoles []string
}

func startPolling(s system, _ load, on bool) (disturbance, error) {
	q := nodes(s)
	if q == nil {
		return nil, errors.New("mode monitors supports only Quorate")
	}
	if !on {
		return harmless{}, nil
	}
	return polling{consoles: q.console}, nil
}

func (p polling) during(d time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	name := ownQueues.destinations()[0].name
	var wg sync.WaitGroup
	for _, node := range p.consoles {
		master := isMaster(node)
		for _, w := range pollers {
			if w.n > 1 && !master { // consoles are open on the master only
				continue
			}
			for i := range w.n {
				wg.Go(func() {
					poll(ctx, "http://"+node, name, w.paths, w.every, time.Duration(i)*w.every/time.Duration(w.n))
				})
			}
		}
	}
	wg.Wait()
	return nil
}

// isMaster reports whether a node is the master.
func isMaster(node string) bool { return probe(node, "/leaderz") }

// probe reports whether a node passes the health check with the given path.
func probe(node, path string) bool {
	resp, err := http.Get("http://" + node + path)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// poll requests the paths periodically until ctx ends. The first round starts after delay.
func poll(ctx context.Context, node, queue string, paths []string, every, delay time.Duration) {
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	next := time.NewTimer(delay)
	defer next.Stop()
	for {
		select {
		case <-next.C:
			next.Reset(every)
		case <-ctx.Done():
			return
		}
		for _, p := range paths {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, node+strings.ReplaceAll(p, "%s", queue), nil)
			if err != nil {
				panic(err) // the paths are constants
			}
			r.SetBasicAuth("admin", "admin")
			if resp, err := client.Do(r); err == nil { // a slave rejects some requests
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
		}
	}
}
