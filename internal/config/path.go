package config

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// path returns a setter for a file or directory name. The setter converts or refuses other
// notations, such as file: URLs and Windows paths. If a file with the unconverted name exists, the
// setter uses that name instead, because the path may hold a store.
func path(field func(*target) *string) setter {
	return func(t *target, s string) (string, error) {
		name, err := cleanPath(s)
		if literal := strings.TrimSpace(s); name != literal && literal != "" {
			if _, statErr := os.Lstat(literal); statErr == nil {
				*field(t) = literal
				return fmt.Sprintf("a file or directory with the literal name %q exists and is used", literal), nil
			}
		}
		if err != nil {
			return "", err
		}
		*field(t) = name
		if name == "" {
			return "the value is empty, so the default applies", nil
		}
		return "", nil
	}
}

// cleanPath converts a configured value to a file system path.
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
		return "", fmt.Errorf("%q: ~ is not expanded: write the full path, or ${HOME} in the file", s)
	case runtime.GOOS == "windows": // drive letters and UNC paths are valid
	case strings.HasPrefix(name, `\\`) || len(name) > 1 && name[1] == ':' && (name[0]|0x20 >= 'a' && name[0]|0x20 <= 'z'):
		return "", fmt.Errorf("%q is a Windows path", s)
	}
	return strings.ReplaceAll(name, `\`, "/"), nil
}

// pathOfURL returns the path of a local file: URL. It returns text that is not a URL unchanged.
func pathOfURL(s string) (string, error) {
	scheme, rest, ok := strings.Cut(s, ":")
	switch {
	case !ok || strings.Trim(scheme, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" || len(scheme) < 2:
		return s, nil
	case !strings.EqualFold(scheme, "file"):
		return "", fmt.Errorf("%q is not a file system path: expected a path such as /srv/quorate", s)
	}
	if address, ok := strings.CutPrefix(rest, "//"); ok {
		host, path, _ := strings.Cut(address, "/")
		if !slices.Contains([]string{"", "localhost", "127.0.0.1"}, host) {
			return "", fmt.Errorf("%q names the host %q: expected file:/ and the path", s, host)
		}
		rest = "/" + path
	}
	if path, err := url.PathUnescape(rest); err == nil {
		rest = path
	}
	return trimBeforeDrive(rest), nil
}

// trimBeforeDrive removes the slash that precedes a drive letter in a file: URL on Windows [RFC 8089 E.2].
func trimBeforeDrive(path string) string {
	if rest := strings.TrimPrefix(path, "/"); strings.HasSuffix(filepath.VolumeName(rest), ":") {
		return rest
	}
	return path
}
