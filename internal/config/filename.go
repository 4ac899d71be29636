package config

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// FilePath converts ActiveMQ's ways of naming a configuration file to a path. It accepts
// xbean:file:PATH, xbean:NAME for a file in conf, a file URL, and a directory that contains
// activemq.xml. If the file does not exist, FilePath returns the name without its prefix.
func FilePath(name string) string {
	if exists(name) {
		return inDirectory(name)
	}
	path, _ := unquoted(name)
	path = strings.TrimSpace(path)
	path, spring := cutFold(path, "xbean:")
	path, isURL := cutFold(path, "file:")
	if spring || isURL {
		path, _, _ = strings.Cut(path, "?") // options such as validate=false
	}
	if isURL {
		path = trimBeforeDrive(strings.TrimPrefix(path, "//"))
		if plain, err := url.PathUnescape(path); err == nil && !exists(path) {
			path = plain
		}
	}
	if inConf := filepath.Join("conf", path); spring && !isURL && !exists(path) && exists(inConf) {
		return inConf
	}
	return inDirectory(path)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// inDirectory returns path/activemq.xml if that file exists, and path otherwise.
func inDirectory(path string) string {
	if file := filepath.Join(path, "activemq.xml"); path != "" && exists(file) {
		return file
	}
	return path
}

// cutFold is a case-insensitive strings.CutPrefix.
func cutFold(s, prefix string) (string, bool) {
	if len(s) < len(prefix) || !strings.EqualFold(s[:len(prefix)], prefix) {
		return s, false
	}
	return s[len(prefix):], true
}
