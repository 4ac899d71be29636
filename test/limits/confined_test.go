//go:build linux

package limits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A shape is the size of a cluster whose nodes otherwise have the default settings.
type shape struct {
	nodes int // several nodes have clients="all"
	limit int // bytes of memory for each node
	store int // storeUsage and tempUsage in bytes; 0 keeps the defaults
}

func (s shape) String() string {
	return fmt.Sprintf("%d × %d MiB%s", s.nodes, s.limit>>20, mention(s.store > 0, fmt.Sprintf(", store of %d MiB", s.store>>20)))
}

// A confinedCluster is a cluster with a control group for each node.
type confinedCluster struct {
	*cluster
	nodes []*confinedNode // the master first
	term  uint64
}

// A confinedNode is a node in a control group.
type confinedNode struct {
	*proc.Node
	group    *controlGroup
	web      string          // address of the console
	operator *console.Client // uses the management socket

	// The goroutines of watchMemory write these fields.
	peak     int    // resident bytes, without the files that the kernel can evict
	profile  []byte // the heap profile that was taken last
	profiled int    // resident bytes at that time
}

func startConfinedCluster(t *testing.T, s shape) *confinedCluster {
	binary := os.Getenv("QUORATE_LIMITS")
	if binary == "" {
		t.Skip("run by `make suite NAME=mixed`")
	}
	groups := make([]*controlGroup, s.nodes)
	for i := range groups { // before proc.New, so that its cleanup has killed the nodes when the groups are removed
		groups[i] = newControlGroup(t, s.limit)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	setup := proc.Setup{Nodes: s.nodes, OpenWire: true, AMQP: true, MQTT: true, AllClients: s.nodes > 1}
	c := &confinedCluster{cluster: &cluster{Cluster: proc.New(t, setup), t: t, ctx: ctx}}
	ports, err := proc.Ports(s.nodes)
	check(t, err)
	for i, n := range c.Nodes {
		web := fmt.Sprint("127.0.0.1:", ports[i])
		n.Binary, n.Prefix, n.Args = binary, groups[i].prefix(), append(n.Args, "--console", web)
		if s.store > 0 {
			n.Args = append(n.Args, "--store-usage", fmt.Sprint(s.store), "--temp-usage", fmt.Sprint(s.store))
		}
		c.nodes = append(c.nodes, &confinedNode{Node: n, group: groups[i], web: web, operator: console.NewClient(filepath.Join(n.Dir, "quorate.sock"))})
	}
	c.Start()
	if setup.AllClients {
		c.Accepting(ctx)
	}
	master := c.master()
	for i, n := range c.nodes {
		if n.Node == master {
			c.nodes[0], c.nodes[i] = n, c.nodes[0]
		}
	}
	c.term = c.await(master, func(console.Status) bool { return true }).Term
	return c
}

// watchMemory records the peak of each node until stop is called. It takes a heap profile whenever a node has grown.
func (c *confinedCluster) watchMemory(limit int) (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	var watchers sync.WaitGroup
	for _, n := range c.nodes {
		pid, grown := n.Pid(), make(chan int)
		watchers.Go(func() { // a killed node has no peak to read, so this goroutine must not wait for a profile
			defer close(grown)
			next := limit / 2
			for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
				r, err := residentMemory(pid)
				if err != nil {
					return // verdict reports the end of the node
				}
				now := r.now - r.files
				if n.peak = max(n.peak, now); now >= next {
					select {
					case grown <- now:
						next = now + limit/20
					default:
					}
				}
			}
		})
		watchers.Go(func() {
			for size := range grown {
				if profile, err := n.debug(ctx, "heap"); err == nil { // a node that is being killed keeps its earlier profile
					n.profile, n.profiled = profile, size
				}
			}
		})
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

// debug returns one of the node's profiles.
func (n *confinedNode) debug(ctx context.Context, profile string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, *longestPause)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/debug/pprof/"+profile, nil)
	if err != nil {
		return nil, err
	}
	res, err := n.operator.HTTP().Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, errors.New(res.Status)
	}
	return io.ReadAll(res.Body)
}

// peaks returns the peak of each node in MiB, the master's first.
func (c *confinedCluster) peaks() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, strconv.Itoa(n.peak>>20))
	}
	return strings.Join(all, "/")
}

// verdict returns an error for each node that has ended.
func (c *confinedCluster) verdict() (errs []error) {
	for _, n := range c.nodes {
		kills, err := n.group.kills()
		switch {
		case err != nil:
			errs = append(errs, err)
		case kills > 0:
			errs = append(errs, fmt.Errorf("the kernel has killed %s at its memory limit", c.title(n)))
		case !n.Running():
			errs = append(errs, fmt.Errorf("%s has ended", c.title(n)))
		}
	}
	return errs
}

func (c *confinedCluster) title(n *confinedNode) string {
	if n == c.nodes[0] {
		return "the master " + n.Name
	}
	return "the slave " + n.Name
}

// saveGoroutines saves the stacks of the nodes that still answer. They show where a client waits.
func (c *confinedCluster) saveGoroutines() {
	for _, n := range c.nodes {
		if stacks, err := n.debug(c.ctx, "goroutine?debug=1"); err == nil {
			c.save(n.Name+".goroutines", stacks)
		}
	}
}

// saveEvidence saves the log and the last heap profile of each node.
func (c *confinedCluster) saveEvidence() {
	for _, n := range c.nodes {
		c.t.Logf("log of %s: %s", c.title(n), c.save(n.Name+".log", []byte(strings.Join(n.Log.Since(0), "\n"))))
		if n.profile != nil {
			c.t.Logf("heap profile of %s at %d MiB: %s", c.title(n), n.profiled>>20, c.save(n.Name+".heap", n.profile))
		}
	}
}

func (c *confinedCluster) save(name string, content []byte) (path string) {
	path = filepath.Join(c.t.ArtifactDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		c.t.Error(err)
	}
	return path
}
