package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/quorate/quorate/internal/security/nodekey"
)

// standbyKeys configure a node as part of a standby site.
var standbyKeys = []Key{
	{Name: "store.follow", Flag: "follow", Env: "QUORATE_FOLLOW", XML: []string{pathReplicated + "@follow"},
		Type: "list of URLs", Without: "the node is not a standby", set: setFollow,
		Doc: "Console URLs of the cluster that this standby site replicates from. An example is `http://node1:8161,http://node2:8161`. The connections are encrypted with the nodes' keys, or with certificates if a URL has `https`. The node keeps a copy of that cluster and accepts no clients until you run `quorate site promote`. See [backup.md](../backup.md#standby-site). Quorate only."},
	{Name: "store.followUser", Env: "QUORATE_FOLLOW_USER", XML: []string{pathReplicated + "@followUser"},
		Type: "text", Default: "admin", set: text(func(t *target) *string { return &t.cfg.Store.FollowUser }),
		Doc: "User name for the consoles in `follow`. The user needs the role `admin`. Quorate only."},
	{Name: "store.followPassword", Env: "QUORATE_FOLLOW_PASSWORD", XML: []string{pathReplicated + "@followPassword"}, Secret: true,
		Type: "text", Without: "an empty password", set: text(func(t *target) *string { return &t.cfg.Store.FollowPassword }),
		Doc: "Password for `followUser`. Quorate only."},
	{Name: "store.followKeys", Env: "QUORATE_FOLLOW_KEYS", XML: []string{pathReplicated + "@followKeys"},
		Type: "list of fingerprints", Without: "the first contact is trusted", set: setFollowKeys,
		Doc: "Keys of nodes at the `http` URLs in `follow`, as `quorate cluster status --json` shows them. This node also trusts the keys that those nodes announce. See [backup.md](../backup.md#keys-of-the-primary-site). Quorate only."},
}

func isListSeparator(c rune) bool { return strings.ContainsRune(", \t\r\n", c) }

func setFollowKeys(t *target, s string) (string, error) {
	var all []nodekey.Public
	for part := range strings.FieldsFuncSeq(s, isListSeparator) {
		key, err := nodekey.Parse(part)
		if err != nil {
			return "", err
		}
		all = append(all, key)
	}
	if len(all) == 0 {
		return "", errors.New("expected the fingerprints of keys, which quorate cluster status --json shows at the primary site")
	}
	t.cfg.Store.FollowKeys = all
	return "", nil
}

func setFollow(t *target, s string) (string, error) {
	var all []string
	for _, part := range strings.FieldsFunc(s, isListSeparator) {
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
