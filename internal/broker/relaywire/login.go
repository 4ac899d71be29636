package relaywire

import "github.com/quorate/quorate/internal/broker"

// A Login describes a client that an edge has authenticated.
type Login struct {
	ID, Protocol, ClientID, User, Remote, Via string
	Record                                    string // see access.Identity.Record; empty if the edge has no access control
	DuplexName, DuplexURL, Cluster            string `cbor:",omitempty"`
	Relays                                    bool   `cbor:",omitempty"`
	MessageTTL                                int    `cbor:",omitempty"`
	FormerID, FormerClientID                  string `cbor:",omitempty"` // of a connection whose sends outlive it
	Steal, Resumes                            bool
	StopsAtLimit                              bool
	Drainer                                   bool // the Outlet is a Drainer
	Aborter                                   bool // the Outlet is an Aborter
	MaxConsumers, MaxProducers                int
}

// StopsAt reports whether the refusal of a send ends the connection.
func StopsAt(l *Login, err error) bool {
	return l.StopsAtLimit && broker.KindOf(err) == broker.KindResourceLimit
}
