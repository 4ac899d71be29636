package openwire

// ConnectionInfo is the login of a client.
type ConnectionInfo struct {
	Head
	ConnectionID          *ConnectionID
	ClientID              string
	Password              string
	UserName              string
	BrokerPath            []*BrokerID
	BrokerMasterConnector bool
	Manageable            bool // the client understands ConnectionControl
	ClientMaster          bool
	FaultTolerant         bool // the client uses the failover transport
	FailoverReconnect     bool // the client replays the state of an earlier connection
	ClientIP              string
}

// Type returns TypeConnectionInfo.
func (x *ConnectionInfo) Type() Type { return TypeConnectionInfo }

func (x *ConnectionInfo) fields(c *coder) {
	x.Head.fields(c)
	cached(c, &x.ConnectionID)
	c.string(&x.ClientID)
	c.string(&x.Password)
	c.string(&x.UserName)
	list(c, &x.BrokerPath)
	c.bool(&x.BrokerMasterConnector)
	c.bool(&x.Manageable)
	if c.since(2) {
		c.bool(&x.ClientMaster)
	}
	if c.since(6) {
		c.bool(&x.FaultTolerant)
		c.bool(&x.FailoverReconnect)
	}
	if c.since(8) {
		c.string(&x.ClientIP)
	}
}

// ConnectionControl sends a client the addresses of the brokers that it can use.
type ConnectionControl struct {
	Head
	Close               bool
	Exit                bool
	FaultTolerant       bool // disables the client's optimized acknowledgement
	Resume              bool
	Suspend             bool
	ConnectedBrokers    string // comma-separated addresses
	ReconnectTo         string // address to which the client should reconnect now
	RebalanceConnection bool
	Token               []byte
}

// Type returns TypeConnectionControl.
func (x *ConnectionControl) Type() Type { return TypeConnectionControl }

func (x *ConnectionControl) fields(c *coder) {
	x.Head.fields(c)
	c.bool(&x.Close)
	c.bool(&x.Exit)
	c.bool(&x.FaultTolerant)
	c.bool(&x.Resume)
	c.bool(&x.Suspend)
	if c.since(6) {
		c.text(&x.ConnectedBrokers)
		c.text(&x.ReconnectTo)
		c.bool(&x.RebalanceConnection)
	}
	if c.since(8) {
		c.bytes(&x.Token)
	}
}

// ConnectionError reports an error that is not the response to a request.
type ConnectionError struct {
	Head
	Exception    *Throwable
	ConnectionID *ConnectionID
}

// Type returns TypeConnectionError.
func (x *ConnectionError) Type() Type { return TypeConnectionError }

func (x *ConnectionError) fields(c *coder) {
	x.Head.fields(c)
	c.throwable(&x.Exception)
	nested(c, &x.ConnectionID)
}

// KeepAliveInfo is the heartbeat of an idle connection. If it requires a response, the peer answers
// with another KeepAliveInfo.
type KeepAliveInfo struct{ Head }

// ShutdownInfo is the last command of a peer that closes the connection.
type ShutdownInfo struct{ Head }

// FlushCommand asks a peer to flush its buffered output.
type FlushCommand struct{ Head }

// ControlCommand carries an instruction such as "shutdown". Brokers ignore it.
type ControlCommand struct {
	Head
	Command string
}

// Type returns TypeKeepAliveInfo.
func (x *KeepAliveInfo) Type() Type { return TypeKeepAliveInfo }

// Type returns TypeShutdownInfo.
func (x *ShutdownInfo) Type() Type { return TypeShutdownInfo }

// Type returns TypeFlushCommand.
func (x *FlushCommand) Type() Type { return TypeFlushCommand }

// Type returns TypeControlCommand.
func (x *ControlCommand) Type() Type { return TypeControlCommand }

func (x *ControlCommand) fields(c *coder) {
	x.Head.fields(c)
	c.string(&x.Command)
}
