package link

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"slices"

	"github.com/quorate/quorate/internal/security/nodekey"
)

// A Proof is what a peer has proved about itself in the handshake. Handler.Admit decides whether
// that is enough.
type Proof struct {
	Key      nodekey.Public // the peer has the private key; zero for a keyless peer, which the mesh never admits
	Approved bool           // the peer has this node's token, or a certificate that this node trusts
	Kin      bool           // the peer has the same Papers.Secret as this node, and it is not zero
	Vouchers string         // the peer's Papers.Vouchers, which this package does not verify
}

// Papers are what a node's cluster has given it to show to peers.
type Papers struct {
	Secret   [32]byte // proved without being sent; zero if the node has none
	Vouchers []byte   // at most MaxVouchers bytes
}

// MaxVouchers is the size limit of Papers.Vouchers.
const MaxVouchers = 2048

// On a keyed connection, each hello is followed by:
//
//	key(32)  signature(64)  HMAC with the secret(32)  vouchers
//
// The signature and the HMAC cover the direction and the nonces, which end with the channel binding.
// Neither is therefore valid on another connection.
const (
	proofPurpose = "link"
	proofSize    = len(nodekey.Public{}) + len(nodekey.Signature{}) + sha256.Size
)

var errSignature = errors.New("the peer did not prove that it has its key")

// appendProof appends what follows this node's hello on c.
func (m *Mesh) appendProof(b []byte, c *conn, direction string) []byte {
	if !c.keyed() {
		return b
	}
	papers, challenge := m.cfg.Papers(), append([]byte(direction), c.nonces...)
	key, signature := m.cfg.Key.Public(), m.cfg.Key.Sign(proofPurpose, challenge)
	return slices.Concat(b, key[:], signature[:], kinship(papers.Secret, challenge), papers.Vouchers)
}

// checkProof verifies what has followed a peer's hello on c. The peer has already proved the token.
func (m *Mesh) checkProof(b []byte, c *conn, direction string) (Proof, error) {
	p := Proof{Approved: m.cfg.Token != "" || c.mode == byCertificate}
	if !c.keyed() && len(b) == 0 {
		return p, nil
	}
	if !c.keyed() || len(b) < proofSize {
		return Proof{}, errBlock
	}
	var signature nodekey.Signature
	b = b[copy(p.Key[:], b):]
	b = b[copy(signature[:], b):]
	secret, challenge := m.cfg.Papers().Secret, append([]byte(direction), c.nonces...)
	if !p.Key.Verify(proofPurpose, challenge, signature) {
		return Proof{}, errSignature
	}
	p.Kin = secret != [32]byte{} && hmac.Equal(b[:sha256.Size], kinship(secret, challenge))
	p.Vouchers = string(b[sha256.Size:])
	return p, nil
}

func kinship(secret [32]byte, challenge []byte) []byte {
	h := hmac.New(sha256.New, secret[:])
	h.Write(challenge)
	return h.Sum(nil)
}

// channelBinding returns keying material that only the two ends of a TLS connection know [RFC 5705].
// A proof that covers it defeats a man in the middle, even one with valid certificates.
func channelBinding(c *conn) ([]byte, error) {
	secure, ok := c.Conn.(*tls.Conn)
	if !ok { // a keyless peer, which is about to be refused
		return nil, nil
	}
	state := secure.ConnectionState()
	return state.ExportKeyingMaterial("EXPORTER-quorate-link", nil, 32)
}
