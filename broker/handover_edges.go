package broker

import "context"

// relayed reports whether the client's socket is on an edge. All connections are direct.
func (c *Conn) relayed() bool { return false }

// freezeEdges stops the requests of relayed connections in a handover. There are none.
func (b *Broker) freezeEdges(context.Context) {}
