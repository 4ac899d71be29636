package combination

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A quorate is one node or a cluster of three.
type quorate struct {
	runner    *Runner
	name, dir string
	ports     []string // client addresses, then console addresses, then replication addresses
	nodes     []*proc.Node
	http      *http.Client
	leader    atomic.Int32 // index of the last known master
	stopped   string       // client address of the node that the last restart has stopped
}

func newQuorate(r *Runner, name, dir string, nodes int) (*quorate, error) {
	ports, err := r.ports.take(3 * nodes)
	return &quorate{runner: r, name: name, dir: dir, ports: ports, http: &http.Client{Transport: &http.Transport{}}}, err
}

func (q *quorate) size() int            { return len(q.ports) / 3 }
func (q *quorate) console(i int) string { return q.ports[q.size()+i] }

func (q *quorate) addrs() []string {
	all := q.ports[:q.size()]
	if !q.runner.ThroughSlave {
		return all
	}
	master := int(q.leader.Load())
	return slices.Concat(all[master+1:], all[:master])
}

func (q *quorate) start(ctx context.Context, elements string) error {
	links := q.ports[2*q.size():]
	options := ""
	if q.runner.ThroughSlave {
		options = ` clients="all" securityToken="test" drainDelay="0"`
	}
	for i, addr := range q.ports[:q.size()] {
		dir, store := filepath.Join(q.dir, fmt.Sprint(q.name, i)), ""
		if q.size() > 1 {
			store = fmt.Sprintf(`<persistenceAdapter><replicatedLevelDB directory="%s/store" replicas="%d" bind="tcp://%s" hostname="127.0.0.1" peers="%s"%s/></persistenceAdapter>`,
				dir, q.size(), links[i], strings.Join(links, ","), options)
		}
		if err := os.WriteFile(dir+".xml", brokerFile(q.name, dir, addr, "", elements+store), 0o644); err != nil {
			return err
		}
		// With the default sizes a node reserves 176 MB, which takes most of its start time.
		n := &proc.Node{Name: filepath.Base(dir), Dir: dir, Binary: q.runner.Binary,
			Args: []string{"console", "--config", dir + ".xml", "--console", q.console(i), "--segment-size", "1mb", "--generation-size", "2mb"}}
		if err := n.Start(); err != nil {
			return err
		}
		q.nodes = append(q.nodes, n)
	}
	return q.awaitService(ctx)
}

// awaitService waits until the nodes to which clients connect accept them.
func (q *quorate) awaitService(ctx context.Context) error {
	if _, err := q.master(ctx); err != nil || !q.runner.ThroughSlave {
		return err
	}
	return retry(ctx, func() error {
		_, err := q.master(ctx)
		for i := range q.nodes {
			err = errors.Join(err, q.request(ctx, i, "GET", "/readyz", nil, nil))
		}
		return err
	})
}

// master waits for a node that serves clients, and returns its index.
func (q *quorate) master(ctx context.Context) (master int, err error) {
	var exited error
	err = retry(ctx, func() error {
		for i, n := range q.nodes {
			if !n.Running() {
				exited = fmt.Errorf("node %s has exited:\n%s", n.Name, n.Log.Tail(30))
				return nil
			}
			if master = i; q.request(ctx, i, "GET", "/leaderz", nil, nil) == nil {
				q.leader.Store(int32(i))
				return nil
			}
		}
		return fmt.Errorf("broker %s has no master", q.name)
	})
	return master, errors.Join(err, exited)
}

func (q *quorate) restart(ctx context.Context, event string) error {
	i, err := q.master(ctx)
	if err != nil {
		return err
	}
	if q.stopped = q.ports[i]; event == "restart" {
		err = q.nodes[i].Stop(ctx)
	} else {
		err = q.nodes[i].Kill()
	}
	if err != nil {
		return err
	}
	if err := q.nodes[i].Start(); err != nil {
		return err
	}
	return q.awaitService(ctx)
}

func (q *quorate) request(ctx context.Context, node int, method, path string, body, result any) error {
	var content []byte
	if body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+q.console(node)+path, bytes.NewReader(content))
	if err != nil {
		return err
	}
	req.SetBasicAuth("admin", "admin")
	req.Header.Set("Content-Type", "application/json")
	resp, err := q.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if content, err = io.ReadAll(resp.Body); err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s at %s: %s: %s", method, path, q.name, resp.Status, bytes.TrimSpace(content))
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(content, result)
}

// api calls the JSON API of the master.
func (q *quorate) api(ctx context.Context, method, path string, body, result any) error {
	node := 0
	if q.size() > 1 || !q.nodes[0].Running() {
		var err error
		if node, err = q.master(ctx); err != nil {
			return err
		}
	}
	return q.request(ctx, node, method, "/api/v1"+path, body, result)
}

func (q *quorate) pending(ctx context.Context) (map[string]int, error) {
	// Query in the order in which a message moves through the broker, so that a message in transit
	// is not missed.
	var overview struct{ Scheduled int }
	var subscriptions, queues struct {
		Items []struct {
			Name, Client string
			Messages     int
		}
	}
	err := errors.Join(q.api(ctx, "GET", "/overview", nil, &overview),
		q.api(ctx, "GET", "/subscriptions", nil, &subscriptions), q.api(ctx, "GET", "/queues", nil, &queues))
	counts := map[string]int{}
	if overview.Scheduled > 0 {
		counts["scheduler"] = overview.Scheduled
	}
	for _, s := range subscriptions.Items {
		if s.Messages > 0 {
			counts["subscription "+s.Client+":"+s.Name] = s.Messages
		}
	}
	for _, s := range queues.Items {
		if s.Messages > 0 {
			counts["queue://"+s.Name] = s.Messages
		}
	}
	return counts, err
}

// checkBalances returns nil for a release that has no balances.
func (q *quorate) checkBalances(ctx context.Context) error {
	var errs []error
	for _, n := range q.nodes {
		errs = append(errs, n.CheckBalances(ctx))
		if line := n.Log.Find(0, "The message balance is wrong"); line != "" {
			errs = append(errs, errors.New(line))
		}
	}
	return errors.Join(errs...)
}

// warnings returns the log lines that help to understand a failure.
func (q *quorate) warnings() (lines []string) {
	for _, n := range q.nodes {
		for _, line := range n.Log.Since(0) {
			if !strings.Contains(line, "| INFO ") && !strings.Contains(line, "usable space") && !strings.Contains(line, "| quorate.config |") {
				lines = append(lines, n.Name+": "+line)
			}
		}
	}
	return lines
}

func (q *quorate) stop() {
	for _, n := range q.nodes {
		_ = n.Kill() // fails only if the process has exited
	}
	q.http.CloseIdleConnections()
	q.runner.ports.release(q.ports)
}
