package node

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/config"
)

// idlePeer admits every node and ignores its data.
type idlePeer struct{}

func (idlePeer) Admit(link.Hello) error              { return nil }
func (idlePeer) Up(link.Hello)                       {}
func (idlePeer) Down(link.ID, error)                 {}
func (idlePeer) Receive(link.ID, link.Class, []byte) {}
func (idlePeer) Stream(link.Hello, string, net.Conn) {}

// Every local account can reach the replication port of a standalone node, and a peer needs no login.
func TestStandaloneNodeAcceptsNoPeer(t *testing.T) {
	t.Parallel()
	n := runNode(t, World{}, config.Sources{Flags: map[string]string{"data": t.TempDir(), "stomp": "127.0.0.1:0"}})
	n.awaitReady()
	hello := link.Hello{ID: 1, Incarnation: 1, MemberName: "peer"}
	peer := link.New(link.Config{Self: func() link.Hello { return hello }, Network: link.TCP{}, Bind: "127.0.0.1:0", Handler: idlePeer{}})
	if _, err := peer.Listen(); err != nil {
		t.Fatal(err)
	}
	peer.SetPeers([]string{n.replica.Address()})
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() { _ = peer.Run(ctx) })
	eventually(t, "the node refuses the peer", func() bool {
		if _, accepted := peer.Half(); len(accepted) > 0 {
			t.Fatal("the node accepted a peer without a token")
		}
		return strings.Contains(peer.Refusals()[n.replica.Address()], "securityToken")
	})
}
