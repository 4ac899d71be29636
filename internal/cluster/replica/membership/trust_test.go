package membership

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// withKey returns the next version of t, in which signer has added key.
func withKey(t *Table, key, signer *nodekey.Key) *Table {
	next := *t
	next.Version++
	trust := *t.Trust
	trust.Pins = append(trust.Pins[:len(trust.Pins):len(trust.Pins)], Pin{Key: key.Public()})
	next.WithTrust(trust, signer)
	return &next
}

func closedTable(founder *nodekey.Key) *Table {
	t := table(3)
	t.Trust = &Trust{Secret: [32]byte{1}, Openings: 1, OpenUntil: 1 << 31, Pins: []Pin{{Key: founder.Public(), Node: t.Members[0].ID}}}
	return t
}

func TestVouchers(t *testing.T) {
	a, b, c, stranger := nodekey.New(nodekey.Seed{1}), nodekey.New(nodekey.Seed{2}), nodekey.New(nodekey.Seed{3}), nodekey.New(nodekey.Seed{4})
	first := closedTable(a)
	second := withKey(first, b, a)
	third := withKey(second, c, b)
	removed, other := *first, *first
	removed.Version = third.Version + 1
	other.Cluster[0]++
	for name, tc := range map[string]struct {
		own, peers *Table
		key        *nodekey.Key
		want       bool
	}{
		"a pinned key":             {first, first, a, true},
		"an unknown key":           {first, third, stranger, false},
		"one voucher":              {first, second, b, true},
		"a chain":                  {first, third, c, true},
		"a key that was removed":   {&removed, third, b, false},
		"a voucher of a stranger":  {first, withKey(first, stranger, stranger), stranger, false},
		"one from another cluster": {&other, second, b, false},
	} {
		if got := tc.own.Admits(tc.key.Public(), tc.peers.Trust.EncodedVouchers()); got != tc.want {
			t.Errorf("%s: admitted is %v", name, got)
		}
	}
}

func TestRecoveryInheritsNoApproval(t *testing.T) {
	voter, spare := nodekey.New(nodekey.Seed{1}).Public(), nodekey.New(nodekey.Seed{2}).Public()
	former := &Trust{Pins: []Pin{{Key: spare}, {Key: voter, Node: 1}}}
	if next := former.Inherited(); !next.Has(voter) || next.Has(spare) || !former.Has(spare) {
		t.Errorf("%v becomes %v", former.Pins, next.Pins)
	}
}

func TestTrustRoundTrip(t *testing.T) {
	a := nodekey.New(nodekey.Seed{1})
	want := closedTable(a)
	for i := range 2 * maxVouchers {
		want = withKey(want, nodekey.New(nodekey.Seed{2, byte(i)}), a)
	}
	if got, err := Decode(want.Append(nil)); err != nil || !reflect.DeepEqual(got, want) || len(got.Trust.Vouchers) != maxVouchers {
		t.Fatalf("%+v, %v", got, err)
	}
	if public := want.Public(); public.Trust.Secret != [32]byte{} || want.Descent(want.Cluster) == nil || public.Descent(want.Cluster) != nil {
		t.Error("the public table has the secret, or the original has lost it")
	}
}

func FuzzTrust(f *testing.F) {
	a, b := nodekey.New(nodekey.Seed{1}), nodekey.New(nodekey.Seed{2})
	own := closedTable(a)
	later := withKey(own, b, a)
	stranger := nodekey.New(nodekey.Seed{3}).Public()
	f.Add(later.Trust.EncodedVouchers())
	f.Add(later.Trust.append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if own.Admits(stranger, data) {
			t.Fatal("a stranger was admitted")
		}
		r := varint.Reader{B: data}
		if trust := readTrust(&r); !r.Bad && !reflect.DeepEqual(readTrust(&varint.Reader{B: trust.append(nil)}), trust) {
			t.Fatalf("%+v changes in its encoding", trust)
		}
	})
}
