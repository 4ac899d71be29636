// Package lab provides a node with a disk and a clock for fault injection. The parent process
// controls both while the node runs. Package proc starts such lab nodes.
package lab

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/faultfs"
	"github.com/quorate/quorate/internal/testkit/lab/orders"
)

// A World is the disk and the clock of one process.
type World struct {
	disk   *faultfs.FS
	clock  Clock
	socket *os.File
}

// Open creates the World that the environment describes and starts serving commands on the control
// socket.
func Open() (*World, error) {
	if os.Getenv(orders.LongTimeouts) != "" {
		timing.Extend()
	}
	root := os.Getenv(orders.Root)
	if root == "" {
		return new(World), nil
	}
	if err := os.MkdirAll(root, 0o755); err != nil {
		return nil, fmt.Errorf("%s: %w", orders.Root, err)
	}
	disk, err := faultfs.New(root)
	if err != nil {
		return nil, err
	}
	offset, err := time.ParseDuration(cmp.Or(os.Getenv(orders.Clock), "0"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", orders.Clock, err)
	}
	w := &World{disk: disk}
	w.clock.Set(offset)
	socket := os.NewFile(orders.Socket, "orders")
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}
	w.socket = socket        // keep the descriptor open, because the process may re-execute itself; see package cli
	go w.serveCommands(conn) // runs until the process exits
	return w, nil
}

// Node returns the disk and the clock in the form that package node expects.
func (w *World) Node() node.World {
	var world node.World
	if w.disk != nil {
		world.FS, world.Now = w.disk, w.clock.Now
	}
	if os.Getenv(orders.ScrubOften) != "" {
		world.ScrubPause = 2 * time.Second
	}
	if os.Getenv(orders.KeepRetained) != "" {
		world.StoreOptions = func(o *store.Options) { o.RetainMin, o.RetainTime = -1, 24*time.Hour }
	}
	if os.Getenv(orders.Retain) != "" {
		world.StoreOptions = retainAlways
	}
	return world
}

// retainAlways makes a store retain the log segments of every generation. Short generations, a low
// limit and a short wait give a slow workload frequent releases of every kind.
func retainAlways(o *store.Options) {
	limit := o.RetainedLog
	o.RetainedLog = func() int64 { return min(limit(), 16<<20) }
	o.GenerationLog, o.Table = 96<<10, 256
	o.RetainMin, o.RetainTime = -1, 5*time.Second
}

func (w *World) serveCommands(conn net.Conn) {
	defer conn.Close()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		answer := "ok"
		if err := w.execute(lines.Text()); err != nil {
			answer = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if _, err := fmt.Fprintln(conn, answer); err != nil {
			return
		}
	}
}

func (w *World) execute(command string) error {
	verb, arg, _ := strings.Cut(command, " ")
	switch verb {
	case "disk":
		return w.disk.Set(arg)
	case "clock":
		d, err := time.ParseDuration(arg)
		if err == nil {
			w.clock.Set(d)
		}
		return err
	case "cut":
		seed, err := strconv.ParseUint(arg, 10, 64)
		if err != nil {
			return err
		}
		return w.disk.Cut(seed)
	}
	return fmt.Errorf("unknown command %q", command)
}
