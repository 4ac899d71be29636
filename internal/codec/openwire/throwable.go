package openwire

// A Throwable describes a Java exception. An exception from a client is only data: its class is
// never loaded.
type Throwable struct {
	Class   string // for example "javax.jms.JMSException"
	Message string
	Stack   []Call
	Cause   *Throwable
}

// A Call is one frame of a stack trace.
type Call struct {
	Class, Method, File string
	Line                int32
}

// throwable encodes or decodes an exception. The stack trace and the causes are included only if
// both sides enable StackTrace.
func (c *coder) throwable(p **Throwable) {
	for c.flag(*p != nil) && c.err == nil {
		if !c.writing {
			*p = new(Throwable)
			c.charge(1)
		}
		x := *p
		c.text(&x.Class)
		c.string(&x.Message)
		if !c.StackTrace {
			return
		}
		c.stack(&x.Stack)
		p = &x.Cause
	}
}

func (c *coder) stack(p *[]Call) {
	if c.writing && len(*p) > 0x7fff {
		c.fail(tooBig("lines in a stack trace", len(*p), 0x7fff))
		return
	}
	n := int(c.short(uint16(len(*p))))
	if !c.writing {
		if c.charge(n); n == 0 || c.err != nil {
			return
		}
		*p = make([]Call, n)
	}
	for i := range *p {
		x := &(*p)[i]
		c.text(&x.Class)
		c.text(&x.Method)
		c.string(&x.File)
		c.int(&x.Line)
	}
}
