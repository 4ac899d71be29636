package node

import (
	"crypto/tls"
	"log/slog"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// Leaders returns the nodes of the other site, which are listed in the configuration key follow. Their keys
// are pinned in the store directory.
func Leaders(fsys vfs.FS, cfg *config.Config, log *slog.Logger) (all []standby.Leader) {
	s := &cfg.Store
	certificates := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg.SSL != nil {
		certificates = cfg.SSL.Client()
	}
	_ = s.FollowEnabled.Apply(certificates) // the loader has warned of unusable lists
	client := sitelink.NewClient(sitelink.Config{URLs: s.Follow, Keys: s.FollowKeys, FS: fsys, Dir: s.Dir, Log: log}, certificates)
	for _, u := range s.Follow {
		all = append(all, standby.Leader{Name: u, Source: &backup.Remote{Client: client, URL: u, User: s.FollowUser, Password: s.FollowPassword}})
	}
	return all
}

func (n *Node) leaders() []standby.Leader { return Leaders(n.env.FS, n.cfg, n.log) }

// siteServer lets another site reach the console of this member with TLS.
func (n *Node) siteServer() *sitelink.Server {
	return &sitelink.Server{Key: n.replica.Key(), Members: n.announcedKeys}
}

// announcedKeys returns the keys that another site may trust. It returns nil unless the node has caught up with
// a master, because an old list would bring back the key of a replaced member.
func (n *Node) announcedKeys() []nodekey.Public {
	st := n.replica.Status()
	current := st.Leader != 0 && st.Behind == ""
	if !current || len(st.Keys) == 0 {
		return nil
	}
	if slices.Contains(st.Keys, st.Key) {
		return st.Keys
	}
	return append(st.Keys, st.Key) // a node that the token has admitted is pinned later
}
