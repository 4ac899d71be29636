package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// siteKeys say which other cluster a node follows.
var standbyKeys = []Key{
	{Name: "store.follow", Flag: "follow", Env: "QUORATE_FOLLOW", XML: []string{pathReplicated + "@follow"},
		Type: "list of URLs", Without: "it follows none", Since: version02, set: setFollow,
		Doc: "Consoles of the nodes of another cluster, as `https://node1:8161,https://node2:8161`. This node keeps a copy of that cluster and serves no clients until `quorate site promote`: see [backup.md](backup.md#a-second-site). Ours, not ActiveMQ's."},
	{Name: "store.followUser", Env: "QUORATE_FOLLOW_USER", XML: []string{pathReplicated + "@followUser"},
		Type: "text", Default: "admin", Since: version02, set: text(func(t *target) *string { return &t.cfg.Store.FollowUser }),
		Doc: "Name to log in with at the consoles of `follow`. It needs the role `admin`. Ours, not ActiveMQ's."},
	{Name: "store.followPassword", Env: "QUORATE_FOLLOW_PASSWORD", XML: []string{pathReplicated + "@followPassword"}, Secret: true,
		Type: "text", Without: "an empty one", Since: version02, set: text(func(t *target) *string { return &t.cfg.Store.FollowPassword }),
		Doc: "Its password. Ours, not ActiveMQ's."},
}

func setFollow(t *target, s string) (string, error) {
	var all []string
	for _, part := range strings.FieldsFunc(s, func(c rune) bool { return strings.ContainsRune(", \t\r\n", c) }) {
		u, err := parseFollowURL(part)
		if err != nil {
			return "", err
		}
		all = append(all, u)
	}
	if len(all) == 0 {
		return "", errors.New("want URLs of consoles, as https://node1:8161")
	}
	t.cfg.Store.Follow = all
	return "", nil
}

// followed reads the URL of a console. What is wrong with it is said without it: somebody may
// have put a password there.
func parseFollowURL(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "", errors.New("want URLs of consoles, as https://node1:8161")
	case u.User != nil:
		return "", errors.New("a URL has a login in it: want followUser and followPassword")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return "", fmt.Errorf("%q: want a URL without a path, as https://node1:8161", clip(text))
	case u.Port() == "":
		u.Host = net.JoinHostPort(u.Hostname(), "8161")
	}
	return u.Scheme + "://" + u.Host, nil
}
