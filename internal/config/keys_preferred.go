package config

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
)

// preferredKeys select the node that should be master.
var preferredKeys = []Key{
	{Name: "store.preferred", Flag: "preferred", Env: "QUORATE_PREFERRED", XML: []string{pathReplicated + "@preferred"},
		Type: "true, false or address", Default: "false", set: setPreferred,
		Doc: "Whether this node is the [preferred master](../operations.md#prefer-a-master). The master transfers leadership to that node when the node has been healthy for a minute. " +
			"In a file that all nodes share, give the member name of the preferred node, such as `node1:61619`. Quorate only."},
}

func setPreferred(t *target, text string) (string, error) {
	if b, err := parseBool(text); err == nil {
		t.cfg.Store.Preferred = strconv.FormatBool(b)
		return "", nil
	}
	// The port is required, so that a misspelled "true" is not taken for a host name.
	if _, _, err := net.SplitHostPort(strings.TrimPrefix(text, "tcp://")); err != nil {
		return "", errors.New("expected true, false, or a member name with its port, such as node1:61619")
	}
	return address(func(t *target) *string { return &t.cfg.Store.Preferred }, "61619")(t, text)
}

// IsPreferred reports whether this node is the preferred master of a cluster of several nodes.
func (s *Store) IsPreferred() bool {
	return s.Replicas > 1 && (s.Preferred == "true" || s.Preferred == s.MemberName())
}

// preferred checks that the preferred master is a member of a cluster.
func (l *loader) preferred() {
	s := &l.target.cfg.Store
	switch {
	case s.Preferred == "false":
	case s.Replicas == 1:
		l.warn("store.preferred", "a single node is always the master, so this setting has no effect")
	case s.Election == Peers && s.Preferred != "true" && !slices.Contains(s.Peers, s.Preferred):
		l.amend("store.preferred", Refused, "not one of the peers "+strings.Join(s.Peers, ", "))
	}
}
