package membership

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// Trust lists the keys that a cluster admits. It is part of the Table, and must not be modified.
type Trust struct {
	Pins []Pin
	// Secret is known to every store of the cluster, and of the clusters that are recovered from one. It
	// is zero until the first leader has drawn it, if the bootstrap record was public.
	Secret [32]byte
	// Openings is the number of vacant members that still admit a key without approval, until OpenUntil.
	Openings  int
	OpenUntil int64     // seconds since 1970
	Vouchers  []Voucher // for the latest keys that were added, oldest first
}

// A Pin is an admitted key.
type Pin struct {
	Key  nodekey.Public
	Node uint64 // ID of the voter that has the key; 0 if the key is approved, and no voter has it yet
}

// A Voucher is a leader's signed statement that it has added a key. With vouchers, a member gets
// past a node that was down when the member joined. That node may be needed for a quorum.
type Voucher struct {
	Key       nodekey.Public
	Version   uint64 // of the table that added the key
	By        nodekey.Public
	Signature nodekey.Signature
}

const (
	// OpenTime is how long after the bootstrap a vacant member admits its first claimant.
	OpenTime = time.Hour
	// MaxPins limits the keys of a cluster, including those that are only approved.
	MaxPins = 2 * maxReplicas

	maxVouchers    = 14 // fits link.MaxVouchers
	voucherSize    = 2*len(nodekey.Public{}) + 8 + len(nodekey.Signature{})
	voucherPurpose = "voucher"
)

// Has reports whether a key is pinned or approved.
func (r *Trust) Has(key nodekey.Public) bool {
	return slices.ContainsFunc(r.Pins, func(p Pin) bool { return p.Key == key })
}

// Open reports whether a vacant member still admits its first claimant.
func (r *Trust) Open(now time.Time) bool { return r.Openings > 0 && now.Unix() < r.OpenUntil }

// KeyOf returns the pinned key of a voter, or the zero value.
func (r *Trust) KeyOf(id uint64) nodekey.Public {
	if i := slices.IndexFunc(r.Pins, func(p Pin) bool { return p.Node == id }); i >= 0 {
		return r.Pins[i].Key
	}
	return nodekey.Public{}
}

// Admits reports whether the table has a key, or a later table has added it. vouchers is the result of
// the peer's Trust.EncodedVouchers. A voucher for an earlier table does not count, because the key
// was removed again if this table lacks it. t must have a Trust.
func (t *Table) Admits(key nodekey.Public, vouchers []byte) bool {
	var added []nodekey.Public
	known := func(k nodekey.Public) bool { return t.Trust.Has(k) || slices.Contains(added, k) }
	for r := (varint.Reader{B: vouchers}); !known(key) && len(r.B) >= voucherSize; {
		v := readVoucher(&r)
		if v.Version > t.Version && known(v.By) && v.By.Verify(voucherPurpose, v.statement(t.Cluster), v.Signature) {
			added = append(added, v.Key)
		}
	}
	return known(key)
}

// WithTrust gives t, the next version of a table, a new Trust. signer vouches for each added key.
func (t *Table) WithTrust(next Trust, signer *nodekey.Key) {
	next.Vouchers = slices.Clone(next.Vouchers)
	for _, p := range next.Pins {
		if t.Trust != nil && !t.Trust.Has(p.Key) {
			v := Voucher{Key: p.Key, Version: t.Version, By: signer.Public()}
			v.Signature = signer.Sign(voucherPurpose, v.statement(t.Cluster))
			next.Vouchers = append(next.Vouchers, v)
		}
	}
	next.Vouchers = next.Vouchers[max(len(next.Vouchers)-maxVouchers, 0):]
	t.Trust = &next
}

func (v *Voucher) statement(cluster [16]byte) []byte {
	return binary.BigEndian.AppendUint64(slices.Concat(cluster[:], v.Key[:]), v.Version)
}

// Inherited returns the Trust of a cluster that is recovered from a store with the Trust r, which may be nil.
// It has no key without a voter, because an operator may have withdrawn that approval after the store was copied.
func (r *Trust) Inherited() *Trust {
	if r == nil {
		return nil
	}
	return &Trust{Pins: slices.DeleteFunc(slices.Clone(r.Pins), func(p Pin) bool { return p.Node == 0 }), Secret: r.Secret}
}

// Public returns the table without its secret.
func (t *Table) Public() *Table {
	public := *t
	if t.Trust != nil {
		trust := *t.Trust
		trust.Secret, public.Trust = [32]byte{}, &trust
	}
	return &public
}

// Descent returns a public proof that the cluster with the given ID has the secret of t. It returns nil
// if t has no secret.
func (t *Table) Descent(cluster [16]byte) []byte {
	if t.Trust == nil || t.Trust.Secret == [32]byte{} {
		return nil
	}
	h := hmac.New(sha256.New, t.Trust.Secret[:])
	h.Write(append([]byte("descent of "), cluster[:]...))
	return h.Sum(nil)
}

// An encoded Trust contains: secret (32 bytes), openings, their end, and the number of pins as
// uvarints. Each pin is a key (32) and a uvarint. The rest are vouchers: key (32), big-endian
// version (8), signer (32) and signature (64).
func (r *Trust) append(b []byte) []byte {
	b = append(b, r.Secret[:]...)
	b = binary.AppendUvarint(b, uint64(r.Openings))
	b = binary.AppendUvarint(b, uint64(r.OpenUntil))
	b = binary.AppendUvarint(b, uint64(len(r.Pins)))
	for _, p := range r.Pins {
		b = binary.AppendUvarint(append(b, p.Key[:]...), p.Node)
	}
	return append(b, r.EncodedVouchers()...)
}

// EncodedVouchers returns the vouchers in the form that Table.Admits reads.
func (r *Trust) EncodedVouchers() (b []byte) {
	for _, v := range r.Vouchers {
		b = binary.BigEndian.AppendUint64(append(b, v.Key[:]...), v.Version)
		b = append(append(b, v.By[:]...), v.Signature[:]...)
	}
	return b
}

func readTrust(r *varint.Reader) *Trust {
	t := &Trust{}
	readInto(r, t.Secret[:])
	t.Openings, t.OpenUntil = int(r.Uvarint()), int64(r.Uvarint())
	for range r.Count(len(nodekey.Public{})) {
		var p Pin
		readInto(r, p.Key[:])
		p.Node = r.Uvarint()
		t.Pins = append(t.Pins, p)
	}
	for !r.Bad && len(r.B) >= voucherSize && len(t.Vouchers) < maxVouchers {
		t.Vouchers = append(t.Vouchers, readVoucher(r))
	}
	return t
}

func readVoucher(r *varint.Reader) (v Voucher) {
	var version [8]byte
	for _, field := range [][]byte{v.Key[:], version[:], v.By[:], v.Signature[:]} {
		readInto(r, field)
	}
	v.Version = binary.BigEndian.Uint64(version[:])
	return v
}

func readInto(r *varint.Reader, field []byte) { copy(field, r.Take(uint64(len(field)))) }
