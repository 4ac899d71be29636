package amqp

// Mechanisms lists the SASL mechanisms that the server supports [AMQP 5.3.3.1].
type Mechanisms struct{ Mechanisms []Symbol }

// Init selects a SASL mechanism and starts the exchange [AMQP 5.3.3.2].
type Init struct {
	Mechanism       Symbol
	InitialResponse []byte // nil is absent
	Hostname        Opt[string]
}

// Challenge carries a SASL challenge from the server [AMQP 5.3.3.3].
type Challenge struct{ Challenge []byte }

// Response answers a Challenge [AMQP 5.3.3.4].
type Response struct{ Response []byte }

// Outcome reports the result of the SASL exchange [AMQP 5.3.3.5].
type Outcome struct {
	Code           uint8 // SASLOK, …
	AdditionalData []byte
}

// The codes of an Outcome [AMQP 5.3.3.6].
const (
	SASLOK         uint8 = 0
	SASLAuth       uint8 = 1 // the credentials are wrong
	SASLSystemPerm uint8 = 3
)

// Type returns TypeMechanisms.
func (*Mechanisms) Type() Type { return TypeMechanisms }

// Type returns TypeInit.
func (*Init) Type() Type { return TypeInit }

// Type returns TypeChallenge.
func (*Challenge) Type() Type { return TypeChallenge }

// Type returns TypeResponse.
func (*Response) Type() Type { return TypeResponse }

// Type returns TypeOutcome.
func (*Outcome) Type() Type { return TypeOutcome }

func (m *Mechanisms) fields(c *coder) { c.required("sasl-server-mechanisms", &m.Mechanisms) }

func (i *Init) fields(c *coder) {
	c.required("mechanism", &i.Mechanism)
	c.optional("initial-response", &i.InitialResponse)
	c.optional("hostname", &i.Hostname)
}

func (x *Challenge) fields(c *coder) { c.required("challenge", &x.Challenge) }

func (r *Response) fields(c *coder) { c.required("response", &r.Response) }

func (o *Outcome) fields(c *coder) {
	c.required("code", &o.Code)
	c.optional("additional-data", &o.AdditionalData)
}
