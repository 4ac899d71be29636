package zookeeper

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A server is one member of the ensemble. Each start creates a new process.
type server struct {
	id                     int
	host                   proc.Host
	dir                    string
	client, peer, election int // ports
	secure                 int // client port for TLS

	mu     sync.Mutex
	cmd    *exec.Cmd
	exited chan struct{}
}

func (s *server) startLocked() error {
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	argv := append(slices.Clone(s.host.Prefix), "java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto",
		"-XX:-UsePerfData", "-Dzookeeper.jmx.log4j.disable=true",
		"-cp", classes, main, filepath.Join(s.dir, "zoo.cfg"))
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = s.dir, log, log
	// Kill the server when the test process exits for any reason.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	exited, started := make(chan struct{}), make(chan error, 1)
	go func() { // exits when the process does
		// Pdeathsig fires when the forking thread exits, so keep the thread for the life of the
		// child.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	s.cmd, s.exited = cmd, exited
	return nil
}

// terminate sends a signal to a server, resumes it if it is paused, and waits for it to exit.
func (e *Ensemble) terminate(i int, sig syscall.Signal) {
	e.t.Helper()
	s := e.servers[i]
	s.mu.Lock()
	exited := s.exited
	s.mu.Unlock()
	if exited == nil {
		return
	}
	e.signal(s, sig)
	e.signal(s, syscall.SIGCONT)
	<-exited
}

func (e *Ensemble) signal(s *server, sig syscall.Signal) {
	e.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return
	}
	if err := s.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		e.t.Errorf("send %v to ZooKeeper %d: %v", sig, s.id, err)
	}
}

func tail(file string, n int) string {
	b, err := os.ReadFile(file)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-n):])
}

func (e *Ensemble) running(s *server) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runsLocked()
}

func (s *server) runsLocked() bool {
	if s.cmd == nil {
		return false
	}
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

// serves reports whether a server is part of a quorum. Only then does it report a mode.
func (e *Ensemble) serves(s *server) bool {
	answer, err := e.ask(s, "srvr", 10*time.Second)
	return err == nil && strings.Contains(answer, "Mode: ")
}

// ask sends one of ZooKeeper's four-letter commands and returns the reply.
func (e *Ensemble) ask(s *server, word string, limit time.Duration) (string, error) {
	c, err := net.DialTimeout("tcp", e.addr(s), time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(c, word); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(c)
	return string(answer), err
}
