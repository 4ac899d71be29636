package node

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/protocol/duplex"
	"github.com/quorate/quorate/internal/protocol/transport"
)

// A clientConn is one client connection of a connector.
type clientConn struct {
	connector *connector
	conn      *transport.Conn
}

// openConnections returns the connections of all connectors.
func (s *connectorSet) openConnections() (all []clientConn) {
	for _, c := range s.all {
		for _, conn := range c.server.Conns() {
			all = append(all, clientConn{c, conn})
		}
	}
	return all
}

// dismiss disconnects the client without losing or duplicating a request, and blocks until the
// connection has ended. An MQTT 5 client is referred to the node that has published urls, which may
// be empty; see servingURLs. For cut, see duplex.Departure.
func (c clientConn) dismiss(ctx context.Context, urls string, cut *atomic.Int64) {
	d := duplex.Departure{Cut: cut}
	var byName map[string]string
	if cfg := c.connector.cfg; json.Unmarshal([]byte(urls), &byName) == nil {
		if to, ok := strings.CutPrefix(byName[cfg.Name], cfg.URLScheme()+"://"); ok {
			d.To = to
		}
	}
	c.conn.Dismiss(ctx, d)
}

// dismissAll disconnects all clients before a transfer of leadership. MQTT 5 clients stay connected
// until close refers them to the next master. It returns the count of duplex.Departure.Cut.
func (s *connectorSet) dismissAll(ctx context.Context) int64 {
	var cut atomic.Int64
	var dismissed sync.WaitGroup
	for _, c := range s.openConnections() {
		dismissed.Go(func() { c.conn.Dismiss(ctx, duplex.Departure{ReferLater: true, Cut: &cut}) })
	}
	dismissed.Wait()
	return cut.Load()
}
