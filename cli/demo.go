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
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/internal/daemon"
	"github.com/quorate/quorate/internal/platform"
)

// What a demo is.
const (
	demoNodes        = 3
	demoOpenWire     = 3               // the OpenWire ports begin this much above the STOMP ports
	demoAMQP         = 5672            // the usual port, of the first node
	demoMQTT         = 1883            // likewise
	demoReplication  = 10              // … and the replication ports this much
	demoConsole      = 8161            // the console of the first node
	demoRestartDelay = 5 * time.Second // after which a node that died is started again
	demoGrace        = 10 * time.Second
)

func demoCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run three nodes on this machine, to try a failover",
		Long: `Runs three nodes as processes on loopback, which elect a master among themselves,
and shows their logs. A node that dies is started again after a few seconds.
Ctrl-C stops all three.`,
		Args: cobra.NoArgs,
	}
	dir := c.Flags().String("dir", "", "directory for the data; without one it is temporary, and removed at the end")
	base := c.Flags().Int("base-port", 61613, "STOMP port of the first node; the others have the next two, OpenWire is "+fmt.Sprint(demoOpenWire)+" above, replication "+fmt.Sprint(demoReplication))
	c.RunE = func(c *cobra.Command, _ []string) error {
		return runDemo(c.Context(), c.OutOrStdout(), *dir, *base)
	}
	return c
}

// A demo is three child processes and their output.
type demo struct {
	bin   string
	dir   string
	base  int
	token string
	out   *lineWriter
	paint painter
	nodes []*demoNode
	ports []demoPort
}

// A demoPort is what the nodes speak besides STOMP, each on a port of its own.
type demoPort struct {
	protocol, flag, scheme string
	first                  int // port of the first node
}

func (p demoPort) address(n int) string { return fmt.Sprintf("127.0.0.1:%d", p.first+n-1) }

type demoNode struct {
	number int
	dir    string

	mu  sync.Mutex
	cmd *exec.Cmd // nil while it does not run
}

func runDemo(ctx context.Context, out io.Writer, dir string, base int) error {
	if base < 1 || base+demoReplication+demoNodes > 65535 {
		return usagef("--base-port %d: want 1 to %d", base, 65535-demoReplication-demoNodes)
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
	d := &demo{bin: bin, dir: dir, base: base, token: rand.Text(), out: &lineWriter{w: out}, paint: paintFor(out)}
	if err := errors.Join(checkPortsFree(d.stomp), checkPortsFree(d.replication)); err != nil {
		return fmt.Errorf("%w\nfor other ports run bin/quorate demo --base-port 62613", err)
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

// spoken leaves out the protocols whose ports are taken, and says so.
func (d *demo) availablePorts() (open []demoPort) {
	for _, p := range []demoPort{{"OpenWire", "openwire", "tcp", d.base + demoOpenWire}, {"AMQP", "amqp", "amqp", demoAMQP}, {"MQTT", "mqtt", "mqtt", demoMQTT}} {
		if err := checkPortsFree(p.address); err != nil {
			d.out.line(fmt.Sprintf("the nodes do not speak %s: %v", p.protocol, err))
			continue
		}
		open = append(open, p)
	}
	return open
}

// urls returns a failover URL of all nodes.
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

// free says at once what three logs would say later: which ports of one kind are taken.
func checkPortsFree(address func(n int) string) error {
	var errs []error
	for i := 1; i <= demoNodes; i++ {
		ln, err := net.Listen("tcp", address(i))
		if err != nil {
			errs = append(errs, fmt.Errorf("port %s is taken (%w)", address(i), err))
			continue
		}
		ln.Close()
	}
	return errors.Join(errs...)
}

// keep runs one node until ctx ends, and again when it dies. Its goroutine
// keeps its thread, since the system ends the child with the thread that
// started it.
func (d *demo) supervise(ctx context.Context, n *demoNode) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for ctx.Err() == nil {
		err := d.run(ctx, n)
		if ctx.Err() != nil {
			return
		}
		d.out.line(d.paint.colour(bold, fmt.Sprintf("node%d has ended (%v); it is started again in %v and comes back as a slave", n.number, err, demoRestartDelay)))
		select {
		case <-ctx.Done():
		case <-time.After(demoRestartDelay):
		}
	}
}

// run runs one node once.
func (d *demo) run(ctx context.Context, n *demoNode) error {
	var peers []string
	for i := 1; i <= demoNodes; i++ {
		peers = append(peers, d.replication(i))
	}
	args := []string{"console", "--broker-name=demo", "--data=" + n.dir,
		"--peers=" + strings.Join(peers, ","), "--self=" + d.replication(n.number), "--bind=" + d.replication(n.number), "--stomp=" + d.stomp(n.number)}
	args = append(args, fmt.Sprintf("--console=127.0.0.1:%d", demoConsole+n.number-1))
	for _, p := range d.ports {
		args = append(args, "--"+p.flag+"="+p.address(n.number))
	}
	cmd := exec.Command(d.bin, args...)
	cmd.Env = append(os.Environ(), "QUORATE_SECURITY_TOKEN="+d.token)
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
		return errors.New("exit code 0")
	}
	return err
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

// explain waits for each new master and says what can be tried now.
func (d *demo) watchMaster(ctx context.Context) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	term := uint64(0) // of the master that was announced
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
		if p.flag == "mqtt" { // whose clients do not know failover
			url = demoURLList(p.scheme, p.address)
		}
		fmt.Fprintf(&others, "  %-10s %s\n", p.protocol, url)
	}
	var all strings.Builder // any of them may be master by then
	for _, o := range d.nodes {
		all.WriteString(" --data " + o.dir)
	}
	d.out.line(d.paint.colour(bold, fmt.Sprintf(`
Three nodes are up, and node%[1]d is master. In other terminals:

  %[2]s consumer --broker-url "%[3]s" --destination /queue/demo
  %[2]s producer --broker-url "%[3]s" --destination /queue/demo --rate 100 --count 0

then kill the master, and see what they say:

  kill -9 %[4]d

Who is master, and how far the others are:

  %[2]s cluster status --data %[5]s

Hand the mastership over, and get a score of how that went:

  %[2]s drill%[6]s

Other clients find the master at these ports; the slaves refuse them:

%[7]s
Ctrl-C stops all three.
`, n.number, os.Args[0], demoFailoverURL("stomp", d.stomp), pid, n.dir, all.String(), others.String())))
}

// prefixed writes whole lines of several sources.
type lineWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (p *lineWriter) line(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	io.WriteString(p.w, text+"\n")
}

// copy copies lines until the source ends. An overlong one is cut in pieces.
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
