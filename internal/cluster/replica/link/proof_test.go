package link

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/testkit/memnet"
)

// Without any configuration, the network sees no payload, and each end learns what the other has proved.
func TestLinkWithoutConfiguration(t *testing.T) {
	for name, c := range map[string]struct {
		a, b [32]byte
		kin  bool
	}{"one secret": {[32]byte{1}, [32]byte{1}, true}, "two secrets": {[32]byte{1}, [32]byte{2}, false}, "no secret": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := memnet.New(1)
				with := func(secret [32]byte) func(*Config) {
					return func(c *Config) {
						c.Token, c.Papers = "", func() Papers { return Papers{Secret: secret, Vouchers: []byte("vouchers")} }
					}
				}
				wire := &recorder{Network: n.Host("a")}
				a, b := joinWith(t, wire, "a", 1, 1, with(c.a), "b:1"), joinWith(t, n.Host("b"), "b", 2, 1, with(c.b), "a:1")
				time.Sleep(time.Second)
				a.Send(2, Append, []byte("card number"))
				time.Sleep(time.Second)
				if len(b.seen("payload")) != 1 || bytes.Contains(wire.bytes(), []byte("card number")) {
					t.Error("the payload did not arrive, or was readable")
				}
				want := Proof{Key: a.cfg.Key.Public(), Kin: c.kin, Vouchers: "vouchers"}
				if p := b.Peers(); len(p) != 1 || p[0].Proof != want {
					t.Errorf("peers: %+v, want the proof %+v", p, want)
				}
				a.leave(t)
				b.leave(t)
			})
		})
	}
}

// A proof from one connection is worth nothing on another, or in the other direction.
func TestProofBelongsToItsConnection(t *testing.T) {
	a, b := pair(t)
	dial := func() *conn {
		_, c, err := a.connect(t.Context(), b.addr, "", byKey)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	first, second := dial(), dial()
	proof := a.appendProof(nil, first, "D")
	if p, err := b.checkProof(proof, first, "D"); err != nil || p.Key != a.cfg.Key.Public() {
		t.Fatalf("%+v, %v", p, err)
	}
	other := nodekey.New(nodekey.NewSeed()).Public()
	_, otherConn := b.checkProof(proof, second, "D")
	_, otherWay := b.checkProof(proof, first, "A")
	_, otherKey := b.checkProof(append(other[:], proof[len(other):]...), first, "D")
	for _, err := range []error{otherConn, otherWay, otherKey} {
		if !errors.Is(err, errSignature) {
			t.Errorf("got %v", err)
		}
	}
	for size := range proofSize {
		if _, err := b.checkProof(proof[:size], first, "D"); !errors.Is(err, errBlock) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
