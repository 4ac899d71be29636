package broker

import (
	"cmp"
	"hash/maphash"
	"sync"
)

// maxLastLogins is the number of ids that lastLogins remembers at least.
const maxLastLogins = 1 << 15

// lastLogins remembers the node through which each connection id and client id has last logged in. An edge that was
// cut off cannot know whether its client has continued elsewhere, and the later connection may already have ended.
type lastLogins struct {
	mu           sync.Mutex
	newer, older map[uint64]string
}

var loginSeed = maphash.MakeSeed()

// loginKey includes the user, so that nobody can displace the sends of another. p may be nil.
func loginKey(p *principal, id string) uint64 {
	user := ""
	if p != nil {
		user = keyOfUser(p.user, "")
	}
	return maphash.Comparable(loginSeed, [2]string{user, id})
}

func (l *lastLogins) add(p *principal, node, id string) {
	if id == "" {
		return
	}
	key := loginKey(p, id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.newer) >= maxLastLogins {
		l.older, l.newer = l.newer, nil
	}
	put(&l.newer, key, node)
}

// elsewhere reports whether one of the ids has last logged in through another node.
func (l *lastLogins) elsewhere(p *principal, node string, ids ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		key := loginKey(p, id)
		if last := cmp.Or(l.newer[key], l.older[key]); last != "" && last != node {
			return true
		}
	}
	return false
}
