package cli

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// Parameters of the demo cluster.
const (
	demoNodes        = 3
	demoOpenWire     = 3               // offset of the OpenWire ports from the STOMP ports
	demoAMQP         = 5672            // the standard AMQP port, used by the first node
	demoMQTT         = 1883            // the standard MQTT port, used by the first node
	demoReplication  = 10              // offset of the replication ports from the STOMP ports
	demoConsole      = 8161            // web console port of the first node
	demoPassword     = "admin"         // of the console, which listens only on the loopback interface
	demoRestartDelay = 5 * time.Second // delay before a node that exited is restarted
	demoGrace        = 10 * time.Second
)

func demoCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run a three-node cluster on this machine to try a failover",
		Long: `Runs three nodes as separate processes on the loopback interface and shows their logs. The
nodes elect a master. A node that exits is restarted after a few seconds. Ctrl-C stops all three.`,
		Args: cobra.NoArgs,
	}
	dir := c.Flags().String("dir", "", "directory for the nodes' data; the default is a temporary directory that is deleted on exit")
	base := c.Flags().Int("base-port", 61613, fmt.Sprintf("STOMP port of the first node; the other nodes use the next two ports. The OpenWire ports are %d higher, and the replication ports are %d higher", demoOpenWire, demoReplication))
	clients := c.Flags().String("clients", config.ClientsMaster, "nodes that accept clients: master or all")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *clients != config.ClientsMaster && *clients != config.ClientsAll {
			return usagef("--clients %q: must be master or all", *clients)
		}
		return runDemo(c.Context(), c.OutOrStdout(), *dir, *base, *clients)
	}
	return c
}

// A demo supervises three node processes and merges their output.
type demo struct {
	bin     string
	dir     string
	base    int
	token   string
	clients string // value of the key store.clients
	out     *lineWriter
	paint   painter
	nodes   []*demoNode
	ports   []demoPort
}

// A demoPort is a protocol other than STOMP. Each node serves it on its own port.
type demoPort struct {
	protocol, flag, scheme string
	first                  int // port of the first node
}

func (p demoPort) address(n int) string { return fmt.Sprintf("127.0.0.1:%d", p.first+n-1) }

type demoNode struct {
	number int
	dir    string

	mu  sync.Mutex
	cmd *exec.Cmd // nil while the node is not running
}

func runDemo(ctx context.Context, out io.Writer, dir string, base int, clients string) error {
	if base < 1 || base+demoReplication+demoNodes > 65535 {
		return usagef("--base-port %d: must be between 1 and %d", base, 65535-demoReplication-demoNodes)
	}
	bin, err := daemon.Executable()
	if err != nil {
		return err
	}
	if dir == "" {
		if dir, err = os.MkdirTemp("", "quorate-demo-"); err != nil {
			return err
		}
		defer os.RemoveAll(dir)
	}
	d := &demo{bin: bin, dir: dir, base: base, clients: clients, token: rand.Text(), out: &lineWriter{w: out}, paint: paintFor(out)}
	if err := errors.Join(checkPortsFree(d.stomp), checkPortsFree(d.replication)); err != nil {
		return fmt.Errorf("%w\nto use other ports, run bin/quorate demo --base-port 62613", err)
	}
	d.ports = d.availablePorts()
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var wg sync.WaitGroup
	for i := range demoNodes {
		n := &demoNode{number: i + 1, dir: filepath.Join(dir, fmt.Sprintf("node%d", i+1))}
		d.nodes = append(d.nodes, n)
	}
	for _, n := range d.nodes {
		wg.Go(func() { d.supervise(ctx, n) })
	}
	wg.Go(func() { d.watchMaster(ctx) })
	wg.Wait()
	d.out.line(d.paint.colour(bold, "all nodes have stopped"))
	return nil
}

func (d *demo) stomp(n int) string       { return d.address(0, n) }
func (d *demo) replication(n int) string { return d.address(demoReplication, n) }

func (d *demo) address(above, n int) string {
	return fmt.Sprintf("127.0.0.1:%d", d.base+above+n-1)
}

// availablePorts returns the protocols whose ports are free. It prints a notice for each other
// protocol.
func (d *demo) availablePorts() (open []demoPort) {
	for _, p := range []demoPort{{"OpenWire", "openwire", "tcp", d.base + demoOpenWire}, {"AMQP", "amqp", "amqp", demoAMQP}, {"MQTT", "mqtt", "mqtt", demoMQTT}} {
		if err := checkPortsFree(p.address); err != nil {
			d.out.line(fmt.Sprintf("%s is disabled in this demo: %v", p.protocol, err))
			continue
		}
		open = append(open, p)
	}
	return open
}

// demoFailoverURL returns a failover URL with all nodes.
func demoFailoverURL(scheme string, address func(n int) string) string {
	return "failover:(" + demoURLList(scheme, address) + ")"
}

func demoURLList(scheme string, address func(n int) string) string {
	var all []string
	for i := 1; i <= demoNodes; i++ {
		all = append(all, scheme+"://"+address(i))
	}
	return strings.Join(all, ",")
}

// checkPortsFree returns an error for each node whose port is in use. The check reports the problem
// earlier and more clearly than the nodes' logs would.
func checkPortsFree(address func(n int) string) error {
	var errs []error
	for i := 1; i <= demoNodes; i++ {
		ln, err := net.Listen("tcp", address(i))
		if err != nil {
			errs = append(errs, fmt.Errorf("port %s is in use (%w)", address(i), err))
			continue
		}
		ln.Close()
	}
	return errors.Join(errs...)
}

// supervise runs one node until ctx ends, and restarts the node whenever it exits. The goroutine
// stays on one OS thread, because the kernel terminates the node's process when the thread that
// started the process exits.
func (d *demo) supervise(ctx context.Context, n *demoNode) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for ctx.Err() == nil {
		err := d.run(ctx, n)
		if ctx.Err() != nil {
			return
		}
		d.out.line(d.paint.colour(bold, fmt.Sprintf("node%d has exited (%v); it will be restarted in %v and rejoin as a slave", n.number, err, demoRestartDelay)))
		_ = timing.Sleep(ctx, demoRestartDelay)
	}
}

// run starts the process of one node and waits until it exits.
func (d *demo) run(ctx context.Context, n *demoNode) error {
	var peers []string
	for i := 1; i <= demoNodes; i++ {
		peers = append(peers, d.replication(i))
	}
	args := []string{"console", "--broker-name=demo", "--data=" + n.dir,
		"--peers=" + strings.Join(peers, ","), "--self=" + d.replication(n.number), "--bind=" + d.replication(n.number), "--stomp=" + d.stomp(n.number)}
	args = append(args, "--clients="+d.clients, fmt.Sprintf("--console=127.0.0.1:%d", demoConsole+n.number-1))
	for _, p := range d.ports {
		args = append(args, "--"+p.flag+"="+p.address(n.number))
	}
	cmd := exec.Command(d.bin, args...)
	cmd.Env = append(demoEnviron(n.dir), "QUORATE_SECURITY_TOKEN="+d.token, "ACTIVEMQ_WEB_USER=admin", "ACTIVEMQ_WEB_PASSWORD="+demoPassword)
	cmd.Args[0] = "quorate" // under the name activemq, a node reads the installation's configuration
	cmd.SysProcAttr = platform.Supervised()
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	n.setProcess(cmd)
	defer n.setProcess(nil)
	finished := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-finished:
			return
		case <-ctx.Done():
			cmd.Process.Signal(syscall.SIGTERM)
		}
		select {
		case <-finished:
		case <-time.After(demoGrace):
			cmd.Process.Kill()
		}
	})
	prefix := d.paint.colour([]string{cyan, yellow, green}[n.number-1], fmt.Sprintf("node%d", n.number)) + " | "
	d.out.copy(pipe, prefix)
	err = cmd.Wait()
	close(finished)
	wg.Wait()
	if err == nil {
		return errors.New("exit status 0")
	}
	return err
}

// demoEnviron returns the environment without the settings of a real node. The demo must not open
// that node's store, or fetch messages over its network connectors. dir becomes the installation, so that
// the node does not search for one.
func demoEnviron(dir string) []string {
	environ := slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "QUORATE_") || strings.HasPrefix(v, "ACTIVEMQ_")
	})
	return append(environ, "ACTIVEMQ_HOME="+dir)
}

func (n *demoNode) setProcess(cmd *exec.Cmd) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cmd = cmd
}

func (n *demoNode) pid() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return 0
	}
	return n.cmd.Process.Pid
}

// watchMaster announces each new master. For the first master it also prints commands to try.
func (d *demo) watchMaster(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	term := uint64(0) // term of the last announced master
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, n := range d.nodes {
			pid := n.pid()
			if pid == 0 {
				continue
			}
			ask, cancel := context.WithTimeout(ctx, time.Second)
			st, err := console.NewClient(filepath.Join(n.dir, "quorate.sock")).Status(ask)
			cancel()
			if err == nil && st.Role == console.Master && st.Ready && st.Term > term {
				d.announce(n, pid, term == 0)
				term = st.Term
			}
		}
	}
}

func (d *demo) announce(n *demoNode, pid int, first bool) {
	if !first {
		d.out.line(d.paint.colour(bold, fmt.Sprintf("node%d is master now (process %d)", n.number, pid)))
		return
	}
	var others strings.Builder
	for _, p := range d.ports {
		url := demoFailoverURL(p.scheme, p.address)
		if p.flag == "mqtt" { // MQTT clients do not support failover URLs
			url = demoURLList(p.scheme, p.address)
		}
		fmt.Fprintf(&others, "  %-10s %s\n", p.protocol, url)
	}
	accepting := "Only the master"
	if d.clients == config.ClientsAll {
		accepting = "Every node"
	}
	var all strings.Builder // lists every node, because any of them may be master when the drill runs
	for _, o := range d.nodes {
		all.WriteString(" --data " + o.dir)
	}
	d.out.line(d.paint.colour(bold, fmt.Sprintf(`
Three nodes are up, and node%[1]d is master. Run these commands in other terminals:

  %[2]s consumer --broker-url "%[3]s" --destination /queue/demo
  %[2]s producer --broker-url "%[3]s" --destination /queue/demo --rate 100 --count 0

Then kill the master and watch their output:

  kill -9 %[4]d

Show the master and the state of each node:

  %[2]s cluster status --data %[5]s

Transfer leadership and measure the effect on clients:

  %[2]s drill%[6]s

The web console is at http://127.0.0.1:%[9]d (user admin, password %[10]s).

Clients of other protocols can use these URLs. %[8]s accepts connections:

%[7]s
Ctrl-C stops all three nodes.
`, n.number, os.Args[0], demoFailoverURL("stomp", d.stomp), pid, n.dir, all.String(), others.String(), accepting, demoConsole, demoPassword)))
}

// A lineWriter merges the output of several sources without mixing their lines.
type lineWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (p *lineWriter) line(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	io.WriteString(p.w, text+"\n")
}

// copy writes the lines of r, each with prefix, until r ends. A line longer than 64 KiB is split.
func (p *lineWriter) copy(r io.Reader, prefix string) {
	in := bufio.NewReaderSize(r, 64<<10)
	for {
		raw, _, err := in.ReadLine()
		if err != nil {
			return
		}
		p.line(prefix + string(raw))
	}
}
