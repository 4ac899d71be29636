package openwire

// TransactionStep is the operation of a TransactionInfo.
type TransactionStep uint8

// Transaction operations. CommitOnePhase also commits a local transaction.
const (
	Begin TransactionStep = iota
	Prepare
	CommitOnePhase
	CommitTwoPhase
	Rollback
	Recover
	Forget
	End
)

// TransactionInfo requests an operation on a transaction, such as begin, prepare or commit.
type TransactionInfo struct {
	Head
	ConnectionID  *ConnectionID
	TransactionID TransactionID
	Step          TransactionStep
}

// Type returns TypeTransactionInfo.
func (x *TransactionInfo) Type() Type { return TypeTransactionInfo }

func (x *TransactionInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConnectionID)
	cached(c, &x.TransactionID)
	c.byte((*uint8)(&x.Step))
}
