package world

import (
	"context"
	"net"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// A System is the simulated operating system. Each function acts for the process of the calling
// goroutine. A goroutine without a process runs on the clients' host.
type System struct {
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	Listen   func(network, address string) (net.Listener, error)
	OpenFile func(name string, flag int) (*os.File, error) // for the files that are not on a simulated disk
	Hostname func() string
	Getpid   func() int
}

const (
	clientHost = "clients"
	socketPort = "2" // stands for the management socket
)

func (w *World) system() System {
	return System{Dial: w.dial, Listen: w.listen, OpenFile: w.openFile, Hostname: w.hostname, Getpid: w.Current}
}

// caller returns the process of the calling goroutine. It returns nil for a client, and for a process
// that has ended.
func (w *World) caller() *process {
	for _, h := range w.allHosts() {
		if l := h.process; l != nil && l.slot == w.Current() {
			return l
		}
	}
	return nil
}

func (w *World) hostname() string {
	if l := w.caller(); l != nil {
		return l.h.name
	}
	return clientHost
}

func (w *World) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ip, port, _ := net.SplitHostPort(address)
	if network == "unix" {
		port = socketPort
	}
	ended := func() bool { return w.Current() != 0 && w.caller() == nil }
	for _, h := range w.allHosts() {
		if ended() || ip != h.ip() && address != h.socket() {
			continue
		}
		c, err := w.net.Host(w.hostname()).Dial(ctx, net.JoinHostPort(h.name, port))
		if err != nil {
			return nil, err
		}
		if !ended() {
			return w.traced(c), nil
		}
		c.Close()
	}
	return nil, syscall.EHOSTUNREACH
}

func (w *World) listen(network, address string) (net.Listener, error) {
	l := w.caller()
	if l == nil {
		return nil, syscall.EADDRNOTAVAIL
	}
	if network == "unix" {
		address = ":" + socketPort
	}
	inner, err := w.net.Host(l.h.name).Listen(address)
	if err != nil {
		return nil, err
	}
	return listener{inner, l.h}, nil
}

// openFile provides the configuration file, and discards what is written to any other file.
func (w *World) openFile(name string, flag int) (*os.File, error) {
	content := ""
	if l := w.caller(); l != nil && name == configFile {
		content = l.h.configuration()
	} else if flag&os.O_CREATE == 0 {
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.ENOENT}
	}
	fd, err := unix.MemfdCreate("simulated", 0)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	_, err = f.WriteAt([]byte(content), 0)
	return f, err
}

type listener struct {
	net.Listener
	h *host
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.h.w.traced(c), nil
}

func (l listener) Addr() net.Addr {
	_, port, _ := net.SplitHostPort(l.Listener.Addr().String())
	number, _ := strconv.Atoi(port)
	return &net.TCPAddr{IP: net.ParseIP(l.h.ip()), Port: number}
}

type socket interface {
	net.Conn
	CloseWrite() error
}

// A conn adds every write to the checksum of the trace.
type conn struct {
	socket
	w *World
}

func (w *World) traced(c net.Conn) net.Conn { return conn{memnet.LikeTCP(c).(socket), w} }

func (c conn) Write(b []byte) (int, error) {
	c.w.story.event('n', uint64(c.w.Current()), checksum(b))
	return c.socket.Write(b)
}
