package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/nodekey"
	"github.com/quorate/quorate/internal/testkit/station"
)

type establishedConn struct {
	net.Conn
	established *atomic.Bool
}

func (c establishedConn) Established() { c.established.Store(true) }

// The transport closes a connection whose login it does not learn of, with or without TLS.
func TestPortAcceptsOtherSite(t *testing.T) {
	users, key := access.NewUsers(), nodekey.New(nodekey.NewSeed())
	users.Add("a", "b", "admin")
	realm := &access.Guard{Login: users}
	s := New(Config{Model: station.New(t, master.Config{}).Model, Scheme: "http", Realm: func() *access.Guard { return realm }, Logger: slog.New(slog.DiscardHandler),
		Sites: &sitelink.Server{Key: key, Members: func() []nodekey.Public { return []nodekey.Public{key.Public()} }}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.Run(t.Context()) })
	for scheme, announced := range map[string]string{"http": "", "https": key.Public().String()} {
		var established atomic.Bool
		client := &http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"quorate-site"}},
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				running.Go(func() { s.Serve(t.Context(), establishedConn{far, &established}) })
				return near, nil
			},
		}}
		resp, err := client.Get(scheme + "://a:b@localhost/api/v1/cluster")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Quorate-Keys"); resp.StatusCode != http.StatusOK || got != announced || !established.Load() {
			t.Errorf("%s: status %d, keys %q, established: %v", scheme, resp.StatusCode, got, established.Load())
		}
	}
}
