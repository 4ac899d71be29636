package broker

import "crypto/tls"

// A Broker opens connections. It is a master, or an edge that relays to the master.
type Broker interface {
	// LogIn authenticates a user. It is for protocols that receive the password before the client id.
	// Pass the result to Connect as ConnInfo.Login, or call Decide if the client does not get that far.
	LogIn(ConnInfo) (*Login, error)

	// Connect opens a connection. A client may reconnect before the loss of its old connection is
	// detected. If ID, client id and user are the same, Connect first closes the old connection and its
	// Outlet, and releases all its resources.
	Connect(ConnInfo, Outlet) (FullConn, error)

	// Leased reports whether this node may deliver and confirm at this moment. An Outlet checks it
	// again just before it writes to the socket [M8].
	Leased() bool

	// PathSeparators returns the characters that become dots in destination names. No reload changes them.
	PathSeparators() string
}

// ConnInfo describes a connecting client.
type ConnInfo struct {
	ID       string // unique in the cluster; generated if empty. A client may reconnect with the same ID; see Connect
	Protocol string // for example "stomp+1.2"
	ClientID string // may be empty; otherwise only one connection can use it at a time
	Steal    bool   // close another connection with the same client id instead of being refused
	User     string
	Password string               // cleared after authentication
	TLS      *tls.ConnectionState // state with verified certificates, or nil without TLS; cleared after authentication
	Gone     <-chan struct{}      // closed when the client has disconnected; may be nil
	Remote   string               // address of the peer
	Trusted  bool                 // the client was authenticated elsewhere and has all permissions
	AsOwner  bool                 // no login: the connection has the current permissions of the owner of ClientID's session
	Login    *Login               // the result of LogIn; if nil, Connect checks User, Password and TLS
	Via      string               // set if the client is another broker of a network; same format as Spec.Via
	Node     string               // the node that holds the socket, if an Edge does; Connect sets it

	// DuplexName and DuplexURL describe the other broker, on one connection of its duplex bridge.
	DuplexName, DuplexURL string

	// Cluster distinguishes Quorate brokers with the same Via, and may be empty. Relays means that their bridge
	// forwards messages or demand for more than one hop. MessageTTL is that of the bridge, or 0 if it is unknown.
	Cluster    string
	Relays     bool
	MessageTTL int

	// StopsAtLimit means that the protocol closes the connection when a limit refuses a message, so
	// that no later message overtakes it. An edge pipelines sends, so the master must refuse them too.
	StopsAtLimit bool

	// Resumes means that the client reconnects with the same ID, and then creates its temporary
	// destinations and subscriptions again with the same names and Spec.ID. See Conn.Close.
	Resumes bool

	// MaxConsumers and MaxProducers limit the connection's concurrent consumers and producers; 0 is
	// unlimited. Advisory consumers count toward the limit, but are never refused.
	MaxConsumers, MaxProducers int

	// MayOmitClientID means that the connection opens without a client id if another connection has ClientID.
	MayOmitClientID bool

	// TriesCertificate makes LogIn only check whether the client's certificate identifies a user, and return no Login.
	// If it does not, LogIn returns an error of KindSecurity at once, and reports no failed login.
	TriesCertificate bool

	// Provisional means that the protocol may still refuse the client after Connect. It reports its
	// decision to Conn.Info().Login.
	Provisional bool

	// Polls means that a delivery waits in the protocol until the client asks for it, and is then acknowledged at once.
	Polls bool

	// OutlivesToken means that the protocol checks a token for each request, so the connection stays open
	// when the token of its login expires.
	OutlivesToken bool
}
