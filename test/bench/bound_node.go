package main

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// boundCommand is the first argument that makes the benchmark run as a node of the lower bound.
	boundCommand = "bound-node"
	boundSize    = 1 << 10  // size of a message, in bytes
	boundSlots   = 16 << 10 // messages in a node's file; later messages overwrite the oldest
)

// boundOffset returns the position of the i-th message in a node's file.
func boundOffset(i int) int64 { return int64(i%boundSlots) * boundSize }

// runAsBoundNode runs a node of the lower bound if the command line is
//
//	bound-node FILE ADDRESS [FOLLOWER...]
//
// The node runs until its connection ends, and then exits the process.
func runAsBoundNode() {
	if len(os.Args) >= 4 && os.Args[1] == boundCommand {
		log.Fatal(serveBound(os.Args[2], os.Args[3], os.Args[4:]))
	}
}

// serveBound prepares the file and the connections, and then replicates the messages of one client.
// The client of a follower is the leader, which encrypts the messages with TLS. The confirmations contain
// no data and bypass TLS, so that the leader can poll the sockets for them.
func serveBound(path, addr string, followerAddrs []string) error {
	file, err := createZeroFilled(path)
	if err != nil {
		return err
	}
	defer file.Close()
	var followers []follower
	for _, a := range followerAddrs {
		s, err := blockingSocket(dialWhenUp(a))
		if err != nil {
			return err
		}
		f := follower{s, tls.Client(s, clientTLS)}
		if err := f.messages.Handshake(); err != nil {
			return err
		}
		followers = append(followers, f)
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer listener.Close()
	client, err := blockingSocket(listener.Accept())
	if err != nil {
		return err
	}
	var messages io.Reader = client
	if len(followers) == 0 {
		// The leader would mistake a session ticket for confirmations.
		messages = tls.Server(client, &tls.Config{Certificates: []tls.Certificate{newCertificate()}, SessionTicketsDisabled: true})
	}
	return replicate(messages, client, file, followers)
}

// A follower is the leader's connection to another node.
type follower struct {
	confirmations socket
	messages      *tls.Conn // writes to the same socket
}

// replicate forwards, writes, flushes and confirms each message. It uses one thread and blocking
// system calls, so that no message waits for a goroutine to wake.
func replicate(messages io.Reader, client socket, file *os.File, followers []follower) error {
	message, fd, quorum := make([]byte, boundSize), int(file.Fd()), newQuorum(followers)
	for i := 0; ; i++ {
		if _, err := io.ReadFull(messages, message); err != nil {
			return err
		}
		for _, f := range followers {
			if _, err := f.messages.Write(message); err != nil {
				return err
			}
		}
		if _, err := file.WriteAt(message, boundOffset(i)); err != nil {
			return err
		}
		if err := unix.Fdatasync(fd); err != nil {
			return err
		}
		if err := quorum.await(i + 1); err != nil {
			return err
		}
		if _, err := client.Write(message[:1]); err != nil {
			return err
		}
	}
}

// A quorum counts the followers' confirmations. Each confirmation is one byte.
type quorum struct {
	followers []unix.PollFd
	confirmed []int
	buf       [256]byte
}

func newQuorum(followers []follower) *quorum {
	q := &quorum{confirmed: make([]int, len(followers))}
	for _, f := range followers {
		q.followers = append(q.followers, unix.PollFd{Fd: int32(f.confirmations.Fd()), Events: unix.POLLIN})
	}
	return q
}

// await waits until any follower has confirmed n messages. Without followers, it returns at once.
func (q *quorum) await(n int) error {
	for len(q.followers) > 0 && slices.Max(q.confirmed) < n {
		if _, err := unix.Poll(q.followers, -1); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return err
		}
		for i, f := range q.followers {
			if f.Revents == 0 {
				continue
			}
			read, err := unix.Read(int(f.Fd), q.buf[:])
			if err != nil {
				return err
			}
			if read == 0 {
				return io.ErrUnexpectedEOF
			}
			q.confirmed[i] += read
		}
	}
	return nil
}

// A socket is a TCP connection in blocking mode, outside Go's network poller.
type socket struct{ *os.File }

// LocalAddr and RemoteAddr complete the interface net.Conn. TLS does not use their results.
func (socket) LocalAddr() net.Addr  { return nil }
func (socket) RemoteAddr() net.Addr { return nil }

// blockingSocket takes over the connection that a call to Dial or Accept returned.
func blockingSocket(c net.Conn, err error) (socket, error) {
	if err != nil {
		return socket{}, err
	}
	defer c.Close()
	polled, err := c.(*net.TCPConn).File()
	if err != nil {
		return socket{}, err
	}
	defer polled.Close()
	fd, err := unix.Dup(int(polled.Fd()))
	if err != nil {
		return socket{}, err
	}
	if err := unix.SetNonblock(fd, false); err != nil {
		return socket{}, errors.Join(err, unix.Close(fd))
	}
	return socket{os.NewFile(uintptr(fd), "socket")}, nil
}

// createZeroFilled creates a file whose blocks are allocated, so that a flush writes no metadata. It
// writes single pages, because the kernel may otherwise cache and flush the file in larger units.
func createZeroFilled(path string) (*os.File, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	page := make([]byte, os.Getpagesize())
	for size := 0; size < boundSlots*boundSize && err == nil; size += len(page) {
		_, err = file.Write(page)
	}
	if err := errors.Join(err, file.Sync()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
