package effects

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/testkit/balances"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A running is a node that a scenario has started.
type running struct {
	cfg     *config.Config
	admin   *console.Client
	log     transcript
	process *os.Process // nil: the node runs in this process
	stop    func() error
}

// A transcript is text that several goroutines write and read.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(b)
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// start starts a node. It does not wait until the node serves.
func (r *run) start(s *setup) error {
	src, err := s.write(filepath.Join(r.dir, s.name), r.protocol, r.expand)
	if err = errors.Join(err, r.expandErr); err != nil {
		return err
	}
	if clients := os.Getenv("QUORATE_CLIENTS"); clients != "" {
		src.Environ = append(src.Environ, "QUORATE_CLIENTS="+clients)
	}
	cfg, report, err := config.Load(src)
	r.reports = append(r.reports, report)
	if err != nil {
		return err
	}
	n := &running{cfg: cfg, admin: console.NewClient(cfg.AdminSocket)}
	if s.process {
		err = n.startProcess(src)
	} else {
		err = n.startHere(report, s.disk)
	}
	if err == nil {
		r.nodes[s.name] = n
	}
	return err
}

func (n *running) startHere(report *config.Report, disk bool) error {
	world := node.World{}
	if !disk {
		world.FS = vfs.NewMem()
	}
	instance, err := node.New(world, n.cfg, report, slog.New(slog.NewTextHandler(&n.log, nil)), "test")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- instance.Run(ctx) }()
	n.stop = sync.OnceValue(func() error {
		err := balances.Check(ctx, n.cfg.AdminSocket)
		cancel()
		return errors.Join(err, <-ended)
	})
	return nil
}

// asCommand is the environment variable that makes the test binary act as the quorate command.
const asCommand = "EFFECTS_AS_COMMAND"

func command(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = []string{asCommand + "=1", "GORACE=atexit_sleep_ms=0"}
	return cmd
}

func (n *running) startProcess(src config.Sources) error {
	cmd := command("console", "--config", src.File)
	if src.Flags["console"] != "off" {
		cmd.Env = append(cmd.Env, proc.ConsoleLogin...)
	}
	for name, value := range src.Flags {
		cmd.Args = append(cmd.Args, "--"+name+"="+value)
	}
	return n.startCommand(cmd)
}

func (n *running) startCommand(cmd *exec.Cmd) error {
	cmd.Stdout, cmd.Stderr = &n.log, &n.log
	if err := cmd.Start(); err != nil {
		return err
	}
	n.process = cmd.Process
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the process is always killed
	}()
	n.stop = func() error {
		_ = cmd.Process.Kill() // a step may have ended it
		<-ended
		return nil
	}
	return nil
}

// suspend freezes the node's process, and waits until all its threads have stopped.
func (n *running) suspend() error {
	if err := n.process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := syscall.Wait4(n.process.Pid, nil, syscall.WUNTRACED, nil)
	return err
}

// address waits until a connector is open on the named node, and returns its address. The name
// "master" matches any node.
func (r *run) address(name, connector string) (address string, err error) {
	err = r.poll(func() error {
		for other, n := range r.nodes {
			if other != name && name != "master" {
				continue
			}
			status, _ := n.admin.Status(r.ctx) // a node that is still starting has no connectors
			for _, c := range status.Connectors {
				if c.Name == connector && c.Open && status.Role == console.Master {
					address = c.Address
					return nil
				}
			}
		}
		return fmt.Errorf("node %s has no open connector %s", name, connector)
	})
	return address, err
}
