package zookeeper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"syscall"
	"time"
)

// session extracts the client address and the session id from a line of the output of the "cons"
// command:
//
//	/198.18.0.1:41234[1](queued=0,recved=12,sent=12,sid=0x100001234,lop=PING,…)
var session = regexp.MustCompile(`(?m)^\s*/([0-9.]+):\d+\[\d+\]\(.*\bsid=0x([0-9a-f]+)`)

var errSessionEnded = errors.New("the session has already ended")

// Expire ends every session whose client connects from ip, and returns the number of sessions
// ended. The client keeps running. At its next request it finds that its session has expired, as
// after a long pause. Expire skips unreachable servers and returns an error if all servers are
// unreachable.
func (e *Ensemble) Expire(ip string) (int, error) {
	ended, answered := 0, 0
	var errs []error
	for _, s := range e.servers {
		list, err := e.ask(s, "cons", time.Second)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		answered++
		for _, m := range session.FindAllStringSubmatch(list, -1) {
			id, err := strconv.ParseUint(m[2], 16, 64)
			if err != nil || m[1] != ip || id == 0 {
				continue
			}
			switch err := e.close(s, int64(id)); {
			case errors.Is(err, errSessionEnded): // the server listed a stale connection
			case err != nil:
				return ended, fmt.Errorf("end session %#x: %w", id, err)
			default:
				ended++
			}
		}
	}
	if answered == 0 {
		return 0, fmt.Errorf("cannot list the sessions of any server: %w", errors.Join(errs...))
	}
	return ended, nil
}

// close reconnects to a session with the session's password, as its client would, and closes the
// session. The client can take the session back in between, which ends the connection without an answer.
func (e *Ensemble) close(s *server, id int64) error {
	const contests = 10
	err := e.takeAndClose(s, id)
	for i := 0; i < contests && disconnected(err); i++ {
		if err = e.takeAndClose(s, id); errors.Is(err, errSessionEnded) {
			return nil // only the answer was lost
		}
	}
	return err
}

func disconnected(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}

func (e *Ensemble) takeAndClose(s *server, id int64) error {
	c, err := net.DialTimeout("tcp", e.addr(s), time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	// ConnectRequest: version, last transaction seen, timeout in ms, session, password.
	hello := binary.BigEndian.AppendUint32(nil, 0)
	hello = binary.BigEndian.AppendUint64(hello, 0)
	hello = binary.BigEndian.AppendUint32(hello, 10_000)
	hello = binary.BigEndian.AppendUint64(hello, uint64(id))
	hello = binary.BigEndian.AppendUint32(hello, 16)
	hello = append(hello, password(id)...)
	answer, err := exchange(c, hello)
	if disconnected(err) {
		return errSessionEnded // or the session has moved to another server
	}
	if err != nil {
		return err
	}
	if len(answer) < 16 || binary.BigEndian.Uint64(answer[8:]) != uint64(id) {
		return errSessionEnded
	}
	// RequestHeader: request number, opcode closeSession.
	_, err = exchange(c, []byte{0, 0, 0, 1, 0xff, 0xff, 0xff, 0xf5})
	return err
}

// exchange sends one frame and returns the reply.
func exchange(c net.Conn, frame []byte) ([]byte, error) {
	if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	answer := make([]byte, min(binary.BigEndian.Uint32(size[:]), 1<<20))
	_, err := io.ReadFull(c, answer)
	return answer, err
}

// password returns a session's password. Every server must be able to verify it, so ZooKeeper
// derives it from the session id: it is 16 bytes from Java's random number generator, seeded with
// the id.
func password(id int64) []byte {
	const multiplier, mask = 0x5DEECE66D, 1<<48 - 1
	state := (uint64(id) ^ 0xB3415C00 ^ multiplier) & mask
	var p []byte
	for range 4 {
		state = (state*multiplier + 0xB) & mask
		p = binary.LittleEndian.AppendUint32(p, uint32(state>>16))
	}
	return p
}
