package cli

import (
	"context"
	"net"
	"sync"
	"time"
)

// resolvedHosts keeps the answers of lookupHost, so that a running node can reload its files while DNS is down.
var resolvedHosts sync.Map

// lookupHost implements config.Sources.LookupHost.
func lookupHost(name string) []string {
	if addresses, ok := resolvedHosts.Load(name); ok {
		return addresses.([]string)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupHost(ctx, name)
	if err != nil {
		return nil // the caller refuses the configuration if no other name belongs to this machine
	}
	resolvedHosts.Store(name, addresses)
	return addresses
}
