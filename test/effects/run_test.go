package effects

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A run is one execution of a scenario over one protocol.
type run struct {
	ctx       context.Context
	fixtures  *fixtures
	protocol  string
	dir       string
	setups    []*setup
	reports   []*config.Report
	nodes     map[string]*running
	clients   map[string]*client
	subs      map[string]*subscription
	variables map[string]string
	expandErr error
	marked    time.Time
	proxy     *proxy
}

// execute starts the nodes, runs the steps and stops the nodes.
func execute(ctx context.Context, f *fixtures, lines []string, protocol string) (r *run, err error) {
	dir, err := os.MkdirTemp("", "effects") // a short name, because the length of a socket path is limited
	if err != nil {
		return &run{}, err
	}
	// Each step has its own time limit, so that the delays of a busy machine do not add up.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(*patience, func() { cancel(fmt.Errorf("the step has not ended within %v", *patience)) })
	defer limit.Stop()
	r = &run{ctx: ctx, fixtures: f, protocol: protocol, dir: dir, nodes: map[string]*running{}, clients: map[string]*client{},
		subs: map[string]*subscription{}, variables: map[string]string{"dir": dir, "certs": f.certs}}
	defer func() { err = errors.Join(err, r.close()) }()
	var steps []string
	r.setups, steps = parse(lines)
	for _, line := range lines {
		if rest, ok := strings.CutPrefix(line, "set "); ok {
			name, value, _ := strings.Cut(rest, " ")
			r.variables[name] = value
		}
	}
	for _, s := range r.setups {
		if s.manual {
			continue
		}
		if err := r.start(s); err != nil {
			return r, err
		}
	}
	for _, line := range steps {
		limit.Reset(*patience)
		if err := errors.Join(r.step(r.expand(line)), r.expandErr, context.Cause(ctx)); err != nil {
			return r, fmt.Errorf("%s: %w", line, err)
		}
	}
	return r, nil
}

func (r *run) close() (err error) {
	for _, c := range r.clients {
		c.socket.Close()
		c.close()
	}
	for _, n := range r.nodes {
		err = errors.Join(err, n.stop())
	}
	if r.proxy != nil {
		r.proxy.close()
	}
	return errors.Join(err, os.RemoveAll(r.dir))
}

var variable = regexp.MustCompile(`\$[a-z][a-z0-9]*`)

// expand replaces the variables of a text. It records an error in r.expandErr.
func (r *run) expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(name string) string {
		name = name[1:]
		if _, known := r.variables[name]; !known {
			value, err := r.resolve(name)
			r.variables[name], r.expandErr = value, errors.Join(r.expandErr, err)
		}
		return r.variables[name]
	})
}

// runs counts the runs that use $millis. That variable expands to a different duration in each run,
// which distinguishes the ZooKeeper sessions of the runs.
var runs atomic.Int32

func (r *run) resolve(name string) (string, error) {
	switch {
	case r.nodes[name] != nil:
		return r.address(name, "bridges")
	case strings.HasPrefix(name, "port"):
		ports, err := proc.Ports(1)
		if err != nil {
			return "", err
		}
		return strconv.Itoa(ports[0]), nil
	case name == "unique":
		return filepath.Base(r.dir), nil
	case name == "filler":
		return strings.Repeat("x", 65000), nil
	case name == "millis":
		return strconv.Itoa(17000 + int(runs.Add(1))), nil
	case name == "peers":
		return r.expand("127.0.0.1:$port1,127.0.0.1:$port2,127.0.0.1:$port3"), nil
	case name == "proxy":
		return r.startProxy()
	case r.fixtures.servers[name] != "":
		return r.fixtures.servers[name], nil
	}
	return "", fmt.Errorf("unknown variable $%s", name)
}

// poll calls f until it succeeds or the run times out.
func (r *run) poll(f func() error) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for err := f(); err != nil; {
		select {
		case <-tick.C:
		case <-r.ctx.Done():
			return fmt.Errorf("%w: %w", r.ctx.Err(), err)
		}
		if next := f(); next == nil || r.ctx.Err() == nil {
			err = next
		}
	}
	return nil
}

// await waits until the text that read returns matches a regular expression.
func (r *run) await(pattern string, read func() (string, error)) error {
	re, err := regexp.Compile("(?s)" + pattern)
	if err != nil {
		return err
	}
	return r.poll(func() error {
		text, err := read()
		if err == nil && !re.MatchString(text) {
			err = fmt.Errorf("no match in %q", text[max(0, len(text)-1500):])
		}
		return err
	})
}
