package store

import (
	"encoding/binary"
	"fmt"
	"math"
)

// An Xid names a branch of a distributed transaction, as its transaction manager does
// [XA §4.2].
type Xid struct {
	Format int32
	Global string // of the transaction; at most MaxXid bytes, as is Branch
	Branch string // unique within the transaction
}

// MaxXid is the longest Global and Branch of an Xid in bytes.
const MaxXid = 64

// String returns the three parts, the bytes in hex, as operators name a branch.
func (x Xid) String() string { return fmt.Sprintf("%d:%x:%x", x.Format, x.Global, x.Branch) }

func (x *Xid) append(b []byte) []byte {
	b = binary.AppendVarint(b, int64(x.Format))
	for _, s := range []string{x.Global, x.Branch} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

func (r *reader) xid() Xid {
	format := r.varint()
	if format < math.MinInt32 || format > math.MaxInt32 {
		r.fail("format %d of a branch", format)
	}
	return Xid{int32(format), r.string(MaxXid), r.string(MaxXid)}
}
