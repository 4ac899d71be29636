package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// setZKAddress reads ZooKeeper's connect string: a list of hosts, and a path
// behind the last of them, below which everything happens.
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
			return "", fmt.Errorf("%q has two paths, /%s and /%s: want one behind the last host, or zkPath alone", s, root, path)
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
	return "/" + root + " comes before zkPath", nil
}

func setZKPath(t *target, s string) (string, error) {
	path, err := cleanZKPath(s)
	if err != nil {
		return "", err
	}
	t.cfg.Store.ZK.Path = path
	return "", nil
}

// cleanZKPath returns a path with a slash in front and none behind, "/" for the
// root.
func cleanZKPath(s string) (string, error) {
	path := "/" + strings.Trim(strings.ReplaceAll(strings.TrimSpace(s), `\`, "/"), "/")
	refuse := func(why string) (string, error) {
		return "", fmt.Errorf("%q is not a path of ZooKeeper: %s; want /name or /name/name", clip(s), why)
	}
	if len(path) > 1024 {
		return refuse("it is longer than 1024 bytes")
	}
	for _, r := range path {
		if unicode.IsSpace(r) || !unicode.IsPrint(r) {
			return refuse("it has the character " + describeRune(r))
		}
	}
	for name := range strings.SplitSeq(path[1:], "/") {
		if name == "." || name == ".." || name == "" && path != "/" {
			return refuse(fmt.Sprintf("%q is no name", name))
		}
	}
	return path, nil
}

// zkPath puts the path of the addresses before that of the cluster.
func (l *loader) zkPath(zk *ZK) {
	if zk.root != "" {
		zk.Path = zk.root + strings.TrimSuffix(zk.Path, "/")
	}
	switch first := strings.Split(zk.Path, "/"); {
	case zk.Path == "/":
		l.amend("store.zkPath", Refused, "the cluster needs a node of its own in ZooKeeper's tree: want /name or /name/name")
	case first[1] == "zookeeper" && (len(first) == 2 || slices.Contains([]string{"config", "quota"}, first[2])):
		l.amend("store.zkPath", Refused, "/zookeeper is reserved for ZooKeeper itself: want /name or /name/name")
	}
}
