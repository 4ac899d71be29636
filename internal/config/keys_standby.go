package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// standbyKeys configure a node as part of a standby site.
var standbyKeys = []Key{
	{Name: "store.follow", Flag: "follow", Env: "QUORATE_FOLLOW", XML: []string{pathReplicated + "@follow"},
		Type: "list of URLs", Without: "the node is not a standby", set: setFollow,
		Doc: "Console URLs of the cluster that this standby site replicates from. An example is `https://node1:8161,https://node2:8161`. The node keeps a copy of that cluster and accepts no clients until you run `quorate site promote`. See [backup.md](../backup.md#standby-site). Quorate only."},
	{Name: "store.followUser", Env: "QUORATE_FOLLOW_USER", XML: []string{pathReplicated + "@followUser"},
		Type: "text", Default: "admin", set: text(func(t *target) *string { return &t.cfg.Store.FollowUser }),
		Doc: "User name for the consoles in `follow`. The user needs the role `admin`. Quorate only."},
	{Name: "store.followPassword", Env: "QUORATE_FOLLOW_PASSWORD", XML: []string{pathReplicated + "@followPassword"}, Secret: true,
		Type: "text", Without: "an empty password", set: text(func(t *target) *string { return &t.cfg.Store.FollowPassword }),
		Doc: "Password for `followUser`. Quorate only."},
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
		return "", errors.New("expected console URLs, such as https://node1:8161")
	}
	t.cfg.Store.Follow = all
	return "", nil
}

// parseFollowURL parses the URL of a console. Errors do not quote a URL that may contain a
// password.
func parseFollowURL(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "", errors.New("expected console URLs, such as https://node1:8161")
	case u.User != nil:
		return "", errors.New("a URL must not contain a login: use followUser and followPassword")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return "", fmt.Errorf("%q: expected a URL without a path, such as https://node1:8161", clip(text))
	case u.Port() == "":
		u.Host = net.JoinHostPort(u.Hostname(), "8161")
	}
	return u.Scheme + "://" + u.Host, nil
}
