package replica

import (
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
)

func TestStreamReachesItsHandler(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range c.hosts {
			greet := func(member string, conn net.Conn) { fmt.Fprintf(conn, "%s greets %s", h.name, member) }
			h.tweak = func(cfg *Config) { cfg.Streams = map[string]StreamHandler{"greeting": greet} }
		}
		c.bootstrap()
		l := c.leader()
		c.converge()
		s := others(c, l)[0]
		for kind, want := range map[string]string{"greeting": l.name + " greets " + s.name, "unknown": ""} {
			conn, err := s.node.OpenStream(t.Context(), l.node.Status().ID, kind)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(conn) // the peer may reset the connection
			conn.Close()
			if string(got) != want {
				t.Errorf("stream of kind %s: got %q, want %q", kind, got, want)
			}
		}
	})
}

func TestEdgeIsReported(t *testing.T) {
	withLeader(t, func(t *testing.T, c *cluster, l *host) {
		s := others(c, l)[0]
		for _, want := range []Edge{{Runs: true, Admitted: true, Connections: 300}, {Accepts: true, Draining: true}, {}} {
			s.node.SetEdge(want)
			c.eventually("the leader has the report", func() bool {
				return slices.ContainsFunc(l.node.Status().Peers, func(p PeerStatus) bool { return p.MemberName == s.name && p.Edge == want })
			})
		}
	})
}
