package store

import (
	"encoding/binary"
	"fmt"
	"math"
)

// An Xid identifies a branch of a distributed transaction. The transaction manager assigns it [XA
// §4.2].
type Xid struct {
	Format int32
	Global string // global transaction ID, at most MaxXid bytes
	Branch string // branch qualifier, unique within the transaction, at most MaxXid bytes
}

// MaxXid is the longest Global and Branch of an Xid in bytes.
const MaxXid = 64

// String returns the form in which operators name a branch: the format ID and the two other parts
// in hexadecimal.
func (x Xid) String() string { return fmt.Sprintf("%d:%x:%x", x.Format, x.Global, x.Branch) }

func (x *Xid) append(b []byte) []byte {
	b = binary.AppendVarint(b, int64(x.Format))
	for _, s := range []string{x.Global, x.Branch} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

func (r *reader) xid() Xid {
	format := r.Varint()
	if format < math.MinInt32 || format > math.MaxInt32 {
		r.fail("XID format %d is out of range", format)
	}
	return Xid{int32(format), r.string(MaxXid), r.string(MaxXid)}
}
