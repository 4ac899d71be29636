package config

import (
	"fmt"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
)

// path takes the name of a file or directory. What other systems write is
// understood or refused. Earlier versions took each text as it stands, so a
// place that exists under that very name is used, for it may hold a store.
func path(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		name, err := cleanPath(s)
		if literal := strings.TrimSpace(s); name != literal && literal != "" {
			if _, statErr := os.Lstat(literal); statErr == nil {
				*field(t) = literal
				return fmt.Sprintf("a file or directory of the name %q is there, and is used", literal), nil
			}
		}
		if err != nil {
			return "", err
		}
		*field(t) = name
		if name == "" {
			return "it is empty, and so the default holds", nil
		}
		return "", nil
	}
}

// cleanPath returns the path that a text means.
func cleanPath(s string) (string, error) {
	name, _ := unquoted(strings.TrimSpace(s))
	if err := checkLiteral(name, true); err != nil {
		return "", err
	}
	name, err := pathOfURL(name)
	switch {
	case err != nil:
		return "", err
	case strings.HasPrefix(name, "~"):
		return "", fmt.Errorf("%q: ~ is not replaced: write the whole path, or ${HOME} in the file", s)
	case runtime.GOOS == "windows": // drive letters and UNC paths are valid
	case strings.HasPrefix(name, `\\`) || len(name) > 1 && name[1] == ':' && (name[0]|0x20 >= 'a' && name[0]|0x20 <= 'z'):
		return "", fmt.Errorf("%q is a path of Windows", s)
	}
	return strings.ReplaceAll(name, `\`, "/"), nil
}

// pathOfURL returns the path in a file: URL of this machine. What is no URL is
// returned as it is.
func pathOfURL(s string) (string, error) {
	scheme, rest, ok := strings.Cut(s, ":")
	switch {
	case !ok || strings.Trim(scheme, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" || len(scheme) < 2:
		return s, nil
	case !strings.EqualFold(scheme, "file"):
		return "", fmt.Errorf("%q is no path of a directory: want one such as /srv/quorate", s)
	}
	if address, ok := strings.CutPrefix(rest, "//"); ok {
		host, path, _ := strings.Cut(address, "/")
		if !slices.Contains([]string{"", "localhost", "127.0.0.1"}, host) {
			return "", fmt.Errorf("%q names the host %q: want file:/ and the path", s, host)
		}
		rest = "/" + path
	}
	if path, err := url.PathUnescape(rest); err == nil {
		return path, nil
	}
	return rest, nil
}
