package zookeeper

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/go-zookeeper/zk"
)

// A child is the cached state of a member znode.
type child struct {
	data  []byte
	stat  *zk.Stat
	known bool
}

// tree caches the cluster's path, its members and the cluster record for one session. Each read
// sets a new watch if the previous watch has fired.
type tree struct {
	s          *session
	path       string
	record     string // path of the cluster record
	acl        []zk.ACL
	parentACL  []zk.ACL          // ACL for the path's parents, which other applications share
	children   map[string]*child // members by name
	recordData []byte            // data of the cluster record; nil if it does not exist
	watched    map[string]bool   // paths with a watch; the library would accumulate duplicate watches
	prepared   bool
	aclChecked bool // the ACLs of the path and the record have been checked

	own     string // name of this node's znode; empty until it has registered
	data    []byte // data of this node's znode
	version int32
}

func newTree(s *session, path, record string, auth bool) *tree {
	open := zk.WorldACL(zk.PermAll)
	acl := open
	if auth {
		acl = append([]zk.ACL{{Perms: zk.PermAll, Scheme: "auth"}}, zk.WorldACL(zk.PermRead)...)
	}
	return &tree{
		s: s, path: path, record: path + "/" + record, acl: acl, parentACL: open,
		children: make(map[string]*child), watched: make(map[string]bool),
	}
}

// prepare creates the path and its parents.
func (t *tree) prepare() error {
	if t.prepared {
		return nil
	}
	ok, _, err := t.s.conn.Exists(t.path)
	if err != nil {
		return fmt.Errorf("read %s: %w", t.path, err)
	}
	if !ok {
		err = t.create(t.path, t.acl)
	}
	t.prepared = err == nil
	return err
}

// create creates a znode, and those of its parents that are missing. It asks nothing about the other parents, which
// may be unreadable above a chroot.
func (t *tree) create(at string, acl []zk.ACL) error {
	_, err := t.s.conn.Create(at, nil, 0, acl)
	if parent := path.Dir(at); errors.Is(err, zk.ErrNoNode) && parent != "/" {
		if err := t.create(parent, t.parentACL); err != nil {
			return err
		}
		_, err = t.s.conn.Create(at, nil, 0, acl)
	}
	if err != nil && !errors.Is(err, zk.ErrNodeExists) {
		return fmt.Errorf("create %s: %w", at, err)
	}
	return nil
}

// exposed reports whether any client may write to a znode although a password is configured.
// ActiveMQ leaves the path in that state.
func (t *tree) exposed(path string) (bool, error) {
	if len(t.acl) == 1 {
		return false, nil
	}
	acl, _, err := t.s.conn.GetACL(path)
	if errors.Is(err, zk.ErrNoNode) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the access list of %s: %w", path, err)
	}
	return slices.ContainsFunc(acl, func(a zk.ACL) bool {
		return a.Scheme == "world" && a.Perms&^zk.PermRead != 0
	}), nil
}

// protect restricts write access to a znode to the holders of the password.
func (t *tree) protect(path string) error {
	if _, err := t.s.conn.SetACL(path, t.acl, -1); err != nil {
		return fmt.Errorf("restrict %s: %w", path, err)
	}
	return nil
}

// refresh rereads the znodes that have changed.
func (t *tree) refresh() error {
	all, dirty := t.s.takeDirty()
	err := t.read(all, dirty)
	if err != nil {
		t.s.invalidate()
	}
	return err
}

func (t *tree) read(all bool, dirty map[string]bool) error {
	for path := range dirty {
		delete(t.watched, path)
	}
	if all || dirty[t.path] {
		if err := t.readNames(); err != nil {
			return err
		}
	}
	for name, c := range t.children {
		path := t.path + "/" + name
		if !all && c.known && !dirty[path] {
			continue
		}
		data, stat, err := t.get(path)
		switch {
		case errors.Is(err, zk.ErrNoNode):
			delete(t.children, name)
		case err != nil:
			return fmt.Errorf("read member %s: %w", name, err)
		default:
			*c = child{data: data, stat: stat, known: true}
		}
	}
	if all || dirty[t.record] {
		return t.readRecord()
	}
	return nil
}

// get reads a znode and sets a watch on it if it has none.
func (t *tree) get(path string) ([]byte, *zk.Stat, error) {
	if t.watched[path] {
		return t.s.conn.Get(path)
	}
	data, stat, _, err := t.s.conn.GetW(path)
	t.watched[path] = err == nil
	return data, stat, err
}

func (t *tree) readNames() error {
	var names []string
	var err error
	if t.watched[t.path] {
		names, _, err = t.s.conn.Children(t.path)
	} else {
		names, _, _, err = t.s.conn.ChildrenW(t.path)
	}
	if errors.Is(err, zk.ErrNoNode) { // the path was deleted
		t.prepared, t.aclChecked = false, false
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", t.path, err)
	}
	t.watched[t.path] = true
	for name := range t.children {
		if !slices.Contains(names, name) {
			delete(t.children, name)
			delete(t.watched, t.path+"/"+name)
		}
	}
	for _, name := range names {
		if isMember(name) && t.children[name] == nil {
			t.children[name] = &child{}
		}
	}
	return nil
}

func (t *tree) readRecord() error {
	if !t.watched[t.record] {
		if _, _, _, err := t.s.conn.ExistsW(t.record); err != nil {
			return fmt.Errorf("watch the cluster record: %w", err)
		}
		t.watched[t.record] = true
	}
	data, _, err := t.s.conn.Get(t.record)
	switch {
	case errors.Is(err, zk.ErrNoNode):
		t.recordData = nil
		return nil
	case err != nil:
		return fmt.Errorf("read the cluster record: %w", err)
	}
	t.recordData = data
	return nil
}

// join creates this node's member znode. It first deletes the znodes left by the node's earlier
// sessions. If a znode of the current session exists, because the reply to a create was lost, join
// adopts it.
func (t *tree) join(data []byte, isOwn func(data []byte) bool) error {
	for name, c := range t.children {
		switch {
		case c.stat == nil:
		case c.stat.EphemeralOwner == t.s.conn.SessionID():
			t.own, t.data, t.version = name, c.data, c.stat.Version
		case isOwn(c.data):
			if err := t.s.conn.Delete(t.path+"/"+name, -1); err != nil && !errors.Is(err, zk.ErrNoNode) {
				return fmt.Errorf("delete stale member %s: %w", name, err)
			}
			delete(t.children, name)
		}
	}
	if t.own != "" {
		return nil
	}
	full, err := t.s.conn.Create(t.path+"/0", data, zk.FlagEphemeral|zk.FlagSequence, t.acl)
	if err != nil {
		t.s.invalidate()
		return fmt.Errorf("join %s: %w", t.path, err)
	}
	t.own, t.data, t.version = full[len(t.path)+1:], data, 0
	t.children[t.own] = &child{data: data, stat: &zk.Stat{EphemeralOwner: t.s.conn.SessionID()}}
	return nil
}

// removed reports whether this node's znode was deleted. The name alone does not prove ownership:
// ZooKeeper restarts the sequence at 0 in a recreated path, so another node may have the same name.
func (t *tree) removed() bool {
	c := t.children[t.own]
	return c == nil || c.stat != nil && c.stat.EphemeralOwner != t.s.conn.SessionID()
}

// publish writes this node's data if it has changed.
func (t *tree) publish(data []byte) error {
	if t.own == "" || string(data) == string(t.data) {
		return nil
	}
	stat, err := t.s.conn.Set(t.path+"/"+t.own, data, t.version)
	switch {
	case errors.Is(err, zk.ErrBadVersion):
		_, stat, err := t.s.conn.Get(t.path + "/" + t.own)
		if err != nil {
			return fmt.Errorf("read this node's member data: %w", err)
		}
		t.version = stat.Version
		return t.publish(data)
	case err != nil:
		t.s.invalidate()
		return fmt.Errorf("update this node's member data: %w", err)
	}
	t.data, t.version = data, stat.Version
	if c := t.children[t.own]; c != nil {
		c.data, c.stat = data, stat
	}
	return nil
}

// claim creates the cluster record if it does not exist, and reports whether it did. An existing
// record is read by the next refresh.
func (t *tree) claim(data []byte) (bool, error) {
	_, err := t.s.conn.Create(t.record, data, 0, t.acl)
	t.s.invalidate()
	switch {
	case errors.Is(err, zk.ErrNodeExists):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("write the cluster record: %w", err)
	}
	t.recordData = data
	return true, nil
}

// members decodes the member znodes and skips those with invalid data.
func (t *tree) members() []Member {
	var all []Member
	for name, c := range t.children {
		if m, err := decodeMember(name, c.data); err == nil {
			all = append(all, m)
		}
	}
	return all
}
