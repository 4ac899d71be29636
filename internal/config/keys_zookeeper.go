package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// setZKAddress parses a ZooKeeper connect string: a list of hosts, optionally followed by a chroot
// path.
func setZKAddress(t *target, s string) (string, error) {
	hosts, root := splitHosts(s), ""
	for i, h := range hosts {
		scheme, rest, ok := strings.Cut(h, "://")
		if !ok {
			scheme, rest = "", h
		}
		address, path, _ := strings.Cut(rest, "/")
		path = strings.Trim(path, "/")
		if path != "" && root != "" && path != root {
			return "", fmt.Errorf("%q has two paths, /%s and /%s: write one path after the last host, or use only zkPath", s, root, path)
		}
		if path != "" {
			root = path
		}
		if hosts[i] = address; ok {
			hosts[i] = scheme + "://" + address
		}
	}
	list, err := parseHosts(strings.Join(hosts, ","), "2181")
	if err != nil {
		return "", err
	}
	t.cfg.Store.ZK.Addresses, t.cfg.Store.ZK.root = list, ""
	if root == "" {
		return "", nil
	}
	if t.cfg.Store.ZK.root, err = cleanZKPath(root); err != nil {
		return "", err
	}
	return "/" + root + " is prepended to zkPath", nil
}

func setZKPath(t *target, s string) (string, error) {
	path, err := cleanZKPath(s)
	if err != nil {
		return "", err
	}
	t.cfg.Store.ZK.Path = path
	return "", nil
}

// cleanZKPath returns a path with a leading slash and no trailing slash. The root is "/".
func cleanZKPath(s string) (string, error) {
	path := "/" + strings.Trim(strings.ReplaceAll(strings.TrimSpace(s), `\`, "/"), "/")
	refuse := func(why string) (string, error) {
		return "", fmt.Errorf("%q is not a valid ZooKeeper path: %s; expected /name or /name/name", clip(s), why)
	}
	if len(path) > 1024 {
		return refuse("it is longer than 1024 bytes")
	}
	for _, r := range path {
		if unicode.IsSpace(r) || !unicode.IsPrint(r) {
			return refuse("it contains the character " + describeRune(r))
		}
	}
	for name := range strings.SplitSeq(path[1:], "/") {
		if name == "." || name == ".." || name == "" && path != "/" {
			return refuse(fmt.Sprintf("%q is not a valid path element", name))
		}
	}
	return path, nil
}

// zkPath prepends the chroot path from zkAddress to the cluster's path and validates the result.
func (l *loader) zkPath(zk *ZK) {
	if zk.root != "" {
		zk.Path = zk.root + strings.TrimSuffix(zk.Path, "/")
	}
	switch first := strings.Split(zk.Path, "/"); {
	case zk.Path == "/":
		l.amend("store.zkPath", Refused, "the cluster cannot use ZooKeeper's root path: expected /name or /name/name")
	case first[1] == "zookeeper" && (len(first) == 2 || slices.Contains([]string{"config", "quota"}, first[2])):
		l.amend("store.zkPath", Refused, "/zookeeper is reserved for ZooKeeper itself: expected /name or /name/name")
	}
}
