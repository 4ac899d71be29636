package link

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
)

// The handshake between the dialer D and the acceptor A. A block is a u16 length followed by at
// most maxBlock bytes. The HMACs use SHA-256, keyed with the token:
//
//	D → A  magic(8)  nonceD(32)
//	A → D  magic(8)  nonceA(32)
//	D → A  block D: kind string, hello, proof      HMAC("D", nonceD, nonceA, block D)
//	A → D  block A: verdict string, hello, proof   HMAC("A", nonceD, nonceA, block D, block A)
//
// The kind is empty for a link and otherwise names a stream. An empty verdict accepts the
// connection. Neither side allocates more than maxBlock for a length that the peer sends. The
// handshake runs inside TLS, and the HMACs also cover 32 bytes that only its two ends know (see
// channelBinding). proof.go shows the proof.
const (
	family    = "QUORATE"
	magic     = family + "3" // version 2 lacked earlier incarnations; version 1 also lacked payload lengths
	nonceSize = 32
	maxBlock  = 2048 + proofSize + MaxVouchers
	maxText   = 512
	maxKind   = 64
)

// ErrToken is returned when the peer does not prove that it has the token.
var ErrToken = errors.New("the peer did not authenticate with this node's securityToken")

// ErrProtocol is returned when the peer uses an incompatible version of the link protocol.
var ErrProtocol = errors.New("the peer uses an incompatible version of the replication protocol")

// A refusal is the peer's reason for rejecting the connection.
type refusal struct{ reason string }

func (r refusal) Error() string { return "refused by the peer: " + r.reason }

// dialHandshake performs the dialer's side of the handshake and returns the peer's hello. The
// caller has set the deadline.
func (m *Mesh) dialHandshake(c *conn, kind string) (Hello, error) {
	nonces, err := exchange(c, true)
	if err != nil {
		return Hello{}, err
	}
	c.nonces = nonces
	local := m.block(kind, c, "D")
	if err := writeBlock(c, local, m.tokenMAC("D", nonces, local)); err != nil {
		return Hello{}, err
	}
	remote, mac, err := readBlock(c)
	if errors.Is(err, io.EOF) || platform.Is(err, syscall.ECONNRESET) {
		return Hello{}, fmt.Errorf("%w, or it rejected that token: %w", ErrToken, err)
	}
	if err != nil {
		return Hello{}, err
	}
	if !hmac.Equal(mac, m.tokenMAC("A", nonces, local, remote)) {
		return Hello{}, ErrToken
	}
	verdict, peer, err := m.openBlock(remote, c, "A")
	if err != nil {
		return Hello{}, err
	}
	if verdict != "" {
		_ = m.admit(peer) // the handler must see every peer, but the verdict is the better error
		return peer, refusal{verdict}
	}
	return peer, m.finish(c, peer)
}

// acceptHandshake performs the acceptor's side of the handshake and returns the peer's hello and
// the kind. The caller has set the deadline.
func (m *Mesh) acceptHandshake(c *conn) (Hello, string, error) {
	nonces, err := exchange(c, false)
	if err != nil {
		return Hello{}, "", err
	}
	c.nonces = nonces
	remote, mac, err := readBlock(c)
	if err != nil {
		return Hello{}, "", err
	}
	if !hmac.Equal(mac, m.tokenMAC("D", nonces, remote)) {
		return Hello{}, "", ErrToken
	}
	kind, peer, err := m.openBlock(remote, c, "D")
	if err != nil {
		return Hello{}, "", err
	}
	if len(kind) > maxKind {
		return Hello{}, "", errBlock
	}
	rejection := m.checkCertificate(c, peer)
	if rejection == nil {
		rejection = m.admit(peer)
	}
	verdict := ""
	if rejection != nil {
		verdict = rejection.Error()
	}
	local := m.block(verdict, c, "A")
	if err := writeBlock(c, local, m.tokenMAC("A", nonces, remote, local)); err != nil {
		return peer, kind, err
	}
	if rejection != nil {
		return peer, kind, rejection
	}
	return peer, kind, c.SetDeadline(time.Time{})
}

// block returns a text, this node's hello and its proof for c.
func (m *Mesh) block(text string, c *conn, direction string) []byte {
	return m.appendProof(appendHello(appendText(nil, text), m.cfg.Self()), c, direction)
}

// openBlock decodes a peer's block and verifies its proof.
func (m *Mesh) openBlock(block []byte, c *conn, direction string) (string, Hello, error) {
	text, peer, rest, err := parseBlock(block)
	if err == nil {
		peer.Proof, err = m.checkProof(rest, c, direction)
	}
	return text, peer, err
}

// finish admits the acceptor and clears the handshake deadline.
func (m *Mesh) finish(c net.Conn, peer Hello) error {
	if err := m.admit(peer); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

func (m *Mesh) admit(peer Hello) error {
	if peer.ID == 0 {
		return errors.New("the peer has no identity")
	}
	if self := m.cfg.Self(); peer.ID == self.ID {
		if peer.Incarnation == self.Incarnation {
			return errSelf
		}
		return fmt.Errorf("%w at %s: a store directory was copied; empty the copy, and that node will resynchronize", errCopy, peer.Address)
	}
	if err := m.cfg.Handler.Admit(peer); err != nil {
		return err
	}
	if peer.Proof.Key.IsZero() {
		return errKeyless
	}
	return nil
}

var (
	errSelf = errors.New("the address belongs to this node itself")
	errCopy = errors.New("this node's identity is in use by another node")
)

// exchange sends this side's nonce and reads the peer's. It returns nonceD, nonceA and the TLS
// channel binding, concatenated.
func exchange(c *conn, dialed bool) ([]byte, error) {
	binding, err := channelBinding(c)
	if err != nil {
		return nil, err
	}
	local := make([]byte, len(magic)+nonceSize)
	copy(local, magic)
	if _, err := rand.Read(local[len(magic):]); err != nil {
		return nil, err
	}
	if dialed {
		if _, err := c.Write(local); err != nil {
			return nil, err
		}
	}
	remote := make([]byte, len(magic)+nonceSize)
	if _, err := io.ReadFull(c, remote[:len(magic)]); err != nil {
		return nil, err
	}
	if string(remote[:len(family)]) != family {
		return nil, fmt.Errorf("the peer does not use the replication protocol: it sent %q, expected %q", remote[:len(magic)], magic)
	}
	if _, err := io.ReadFull(c, remote[len(magic):]); err != nil {
		return nil, err
	}
	if string(remote[:len(magic)]) != magic {
		if !dialed {
			_, _ = c.Write(local) // lets the peer log the version mismatch too
		}
		return nil, fmt.Errorf("%w: it sent %q, and this node uses %q", ErrProtocol, remote[:len(magic)], magic)
	}
	if err := checkNonce(c, remote[len(magic):]); err != nil {
		return nil, err
	}
	if dialed {
		return slices.Concat(local[len(magic):], remote[len(magic):], binding), nil
	}
	if _, err := c.Write(local); err != nil {
		return nil, err
	}
	return slices.Concat(remote[len(magic):], local[len(magic):], binding), nil
}

// tokenMAC returns the HMAC of the direction, both nonces and the blocks so far, keyed with the token.
func (m *Mesh) tokenMAC(direction string, nonces []byte, blocks ...[]byte) []byte {
	h := hmac.New(sha256.New, []byte("quorate link "+m.cfg.Token))
	h.Write([]byte(direction))
	h.Write(nonces)
	for _, b := range blocks {
		var n [2]byte
		binary.BigEndian.PutUint16(n[:], uint16(len(b)))
		h.Write(n[:])
		h.Write(b)
	}
	return h.Sum(nil)
}

func writeBlock(c net.Conn, block, mac []byte) error {
	b := binary.BigEndian.AppendUint16(nil, uint16(len(block)))
	_, err := c.Write(append(append(b, block...), mac...))
	return err
}

func readBlock(c net.Conn) (block, mac []byte, err error) {
	var n [2]byte
	if _, err := io.ReadFull(c, n[:]); err != nil {
		return nil, nil, err
	}
	size := int(binary.BigEndian.Uint16(n[:]))
	if size > maxBlock {
		return nil, nil, fmt.Errorf("handshake block has %d bytes, the limit is %d", size, maxBlock)
	}
	b := make([]byte, size+sha256.Size)
	if _, err := io.ReadFull(c, b); err != nil {
		return nil, nil, err
	}
	return b[:size], b[size:], nil
}

func appendText(b []byte, s string) []byte {
	if len(s) > maxText {
		s = s[:maxText]
	}
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func appendHello(b []byte, h Hello) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(h.ID))
	b = append(b, h.Cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, h.Incarnation)
	b = binary.BigEndian.AppendUint32(b, uint32(h.Replicas))
	empty := byte(0)
	if h.Empty {
		empty = 1
	}
	b = append(b, empty)
	for _, start := range h.Before {
		b = binary.BigEndian.AppendUint64(b, start)
	}
	return appendText(appendText(b, h.MemberName), h.Address)
}

var errBlock = errors.New("malformed handshake")

// parseBlock decodes a string followed by a hello, and returns the bytes after them.
func parseBlock(b []byte) (string, Hello, []byte, error) {
	const flag = 8 + 16 + 8 + 4
	const fixed = flag + 1 + len(Starts{})*8
	text, b, ok := cutText(b)
	if !ok || len(b) < fixed || b[flag] > 1 {
		return "", Hello{}, nil, errBlock
	}
	h := Hello{
		ID: ID(binary.BigEndian.Uint64(b)), Cluster: [16]byte(b[8:24]), Incarnation: binary.BigEndian.Uint64(b[24:]),
		Replicas: int(int32(binary.BigEndian.Uint32(b[32:]))), Empty: b[flag] == 1,
	}
	for i := range h.Before {
		h.Before[i] = binary.BigEndian.Uint64(b[flag+1+8*i:])
	}
	b = b[fixed:]
	if h.MemberName, b, ok = cutText(b); !ok {
		return "", Hello{}, nil, errBlock
	}
	if h.Address, b, ok = cutText(b); !ok {
		return "", Hello{}, nil, errBlock
	}
	return text, h, b, nil
}

func cutText(b []byte) (string, []byte, bool) {
	if len(b) < 2 {
		return "", nil, false
	}
	n := int(binary.BigEndian.Uint16(b))
	if n > maxText || n > len(b)-2 {
		return "", nil, false
	}
	return string(b[2 : 2+n]), b[2+n:], true
}
