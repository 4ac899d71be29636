package config

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A ConfFile is a file in the configuration directory.
type ConfFile struct {
	Name   string // relative to the directory
	Read   bool
	Reason string // why it is not read
}

// maxConfFiles limits the list, in case activemq.xml is in a directory with many unrelated files.
const maxConfFiles = 1000

// notRead lists the files of ActiveMQ that Quorate does not use, with the reason.
var notRead = []struct{ pattern, reason string }{
	{"log4j*", noLog4j},
	{"logback*", noLog4j},
	{"logging.properties", noLog4j},
	{"jmx.*", "there is no JMX port; Jolokia uses the users of the console"},
	{"java.security", "it configures Java's security providers"},
	{"jetty*.xml", "the configuration does not import or list it"},
}

// markRead records that files were read, for [Report.ConfFiles].
func (l *loader) markRead(paths ...string) { l.report.read = append(l.report.read, paths...) }

// noteConfDirectory records the configuration directory and the files that were read, for
// [Report.ConfFiles]. A directory is recorded only if ACTIVEMQ_CONF is set, the directory is named
// conf, or the configuration file is named activemq.xml.
func (l *loader) noteConfDirectory() {
	if l.props == nil || l.src.document != nil {
		return
	}
	conf := l.props.builtin["activemq.conf"]
	if named, _ := l.env("ACTIVEMQ_CONF"); named != "" || filepath.Base(conf) == "conf" || filepath.Base(l.src.File) == "activemq.xml" {
		l.report.conf, l.report.data = conf, l.target.cfg.DataDir
	}
	l.markRead(l.src.File)
	l.markRead(l.target.access.files...)
	l.markRead(l.target.access.missing...) // such a file may exist, but be refused
	for _, n := range l.target.cfg.Networks {
		l.markRead(n.Stores.KeyStore.Path, n.Stores.TrustStore.Path)
	}
}

// ConfFiles lists the files in the configuration directory and its subdirectories, and says whether
// each one is read. It leaves out hidden files and the data directory.
func (r *Report) ConfFiles() (files []ConfFile) {
	if r.conf == "" {
		return nil
	}
	var read []fs.FileInfo
	for _, path := range r.read {
		if info, err := os.Stat(path); err == nil {
			read = append(read, info)
		}
	}
	data, _ := os.Stat(r.data) // nil before the first start
	// The callback handles every error itself, so WalkDir returns none.
	_ = fs.WalkDir(os.DirFS(r.conf), ".", func(name string, entry fs.DirEntry, err error) error {
		info, statErr := os.Stat(filepath.Join(r.conf, name))
		hidden := name != "." && strings.HasPrefix(filepath.Base(name), ".")
		switch {
		case len(files) == maxConfFiles:
			files = append(files, ConfFile{Name: "…", Reason: "the directory has more files than are listed"})
			return fs.SkipAll
		case err != nil:
			files = append(files, ConfFile{Name: name, Reason: err.Error()})
		case entry.IsDir() && name != "." && (hidden || os.SameFile(info, data)):
			return fs.SkipDir
		case entry.IsDir(), hidden:
		case statErr == nil && slices.ContainsFunc(read, func(other fs.FileInfo) bool { return os.SameFile(info, other) }):
			files = append(files, ConfFile{Name: name, Read: true})
		default:
			files = append(files, ConfFile{Name: name, Reason: whyNotRead(filepath.Base(name))})
		}
		return nil
	})
	return files
}

func whyNotRead(name string) string {
	for _, known := range notRead {
		if matches, _ := filepath.Match(known.pattern, name); matches { // the patterns are valid
			return known.reason
		}
	}
	return "no active setting refers to it"
}
