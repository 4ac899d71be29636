package amqp

// Coordinator is the target of a link that controls transactions [AMQP 4.5.1].
type Coordinator struct{ Capabilities []Symbol }

// Declare is the body of a message that starts a transaction. It is sent as an AMQP value [AMQP
// 4.5.2].
type Declare struct{ GlobalID any }

// Discharge is the body of a message that commits or rolls back a transaction. It is sent as an
// AMQP value [AMQP 4.5.3].
type Discharge struct {
	TxnID []byte
	Fail  bool // roll back
}

// Declared is the outcome of a Declare [AMQP 4.5.5].
type Declared struct{ TxnID []byte }

// TransactionalState is the state of a delivery within a transaction [AMQP 4.5.8].
type TransactionalState struct {
	TxnID   []byte
	Outcome State // nil, or the outcome that takes effect when the transaction commits
}

// Type returns TypeCoordinator.
func (*Coordinator) Type() Type { return TypeCoordinator }

// Type returns TypeDeclare.
func (*Declare) Type() Type { return TypeDeclare }

// Type returns TypeDischarge.
func (*Discharge) Type() Type { return TypeDischarge }

// Type returns TypeDeclared.
func (*Declared) Type() Type { return TypeDeclared }

// Type returns TypeTransactionalState.
func (*TransactionalState) Type() Type { return TypeTransactionalState }

func (x *Coordinator) fields(c *coder) { c.optional("capabilities", &x.Capabilities) }

func (d *Declare) fields(c *coder) { c.optional("global-id", &d.GlobalID) }

func (d *Discharge) fields(c *coder) {
	c.required("txn-id", &d.TxnID)
	c.optional("fail", &d.Fail)
}

func (d *Declared) fields(c *coder) { c.required("txn-id", &d.TxnID) }

func (t *TransactionalState) fields(c *coder) {
	c.required("txn-id", &t.TxnID)
	c.optional("outcome", &t.Outcome)
}
