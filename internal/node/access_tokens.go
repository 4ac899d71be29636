package node

import (
	"context"
	"sync"

	"github.com/quorate/quorate/internal/config"
)

// refreshTokenKeys keeps the keys of token issuers current until stop is called. It runs in every
// role, because a slave needs the keys if it becomes master while an issuer is down.
func (n *Node) refreshTokenKeys(ctx context.Context) (stop func()) {
	n.useTokenIssuers(n.cfg)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { n.tokenKeys.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// useTokenIssuers connects the token modules of a configuration to the cached keys.
func (n *Node) useTokenIssuers(cfg *config.Config) {
	if n.tokenKeys != nil {
		n.tokenKeys.Use(append(cfg.Access.TokenIssuers(), cfg.Console.Users.TokenIssuers()...))
	}
}
