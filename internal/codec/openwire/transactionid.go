package openwire

// A TransactionID is a *LocalTransactionID or an *XATransactionID.
type TransactionID interface {
	cacheable
	transaction()
}

// A LocalTransactionID identifies a local transaction of one connection.
type LocalTransactionID struct {
	Value        int64
	ConnectionID ConnectionID
}

// An XATransactionID identifies a branch of a distributed transaction. GlobalTransactionID and
// BranchQualifier each hold up to 64 arbitrary bytes.
type XATransactionID struct {
	FormatID            int32
	GlobalTransactionID string
	BranchQualifier     string
}

// Type returns TypeLocalTransactionID.
func (x *LocalTransactionID) Type() Type { return TypeLocalTransactionID }

// Type returns TypeXATransactionID.
func (x *XATransactionID) Type() Type { return TypeXATransactionID }

func (x *LocalTransactionID) fields(c *coder) {
	c.long(&x.Value)
	id := &x.ConnectionID
	cached(c, &id)
	if !c.writing && id != nil {
		x.ConnectionID = *id
	}
}

func (x *XATransactionID) fields(c *coder) {
	c.int(&x.FormatID)
	c.binary(&x.GlobalTransactionID)
	c.binary(&x.BranchQualifier)
}

func (x *LocalTransactionID) hash() uint32 { return hash(x.ConnectionID.Value, x.Value, 4) }
func (x *XATransactionID) hash() uint32    { return hash(x.GlobalTransactionID, int64(x.FormatID), 0) }

func (x *LocalTransactionID) equal(d Data) bool { return same(x, d) }
func (x *XATransactionID) equal(d Data) bool    { return same(x, d) }

func (x *LocalTransactionID) transaction() {}
func (x *XATransactionID) transaction()    {}
