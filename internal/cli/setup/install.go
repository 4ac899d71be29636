package setup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A Target is the configuration directory of a node.
type Target struct {
	Dir      string
	UID, GID int         // the owner of the files; -1 keeps that of the process
	Mode     fs.FileMode // of every file
	Store    string      // the store of a node that has run without the cluster's files
}

// Installed lists the files of an installation by name.
type Installed struct {
	Dir      string   `json:"dir"`
	Added    []string `json:"added"`
	Replaced []string `json:"replaced"`
	Kept     []string `json:"kept"` // they differ, but were not to be replaced
}

// packagedConfig is the SHA-256 hash of the activemq.xml that the package installs. Such a file is unedited, so Install replaces it.
const packagedConfig = "57d2b31d22d0275f11ed249c38ab6206488ed05714f2c8eb2d8e51e8b1279f1e"

// Install copies the files of from, a copy of NodeDir, to the target. It changes only those existing files that replace
// names. If it names none, a file with other content is an error. If check then fails, the target stays as it was.
func (t *Target) Install(from string, replace []string, check func() error) (*Installed, error) {
	files, err := readNodeFiles(from)
	if err != nil {
		return nil, err
	}
	done, err := t.plan(files, replace)
	if err != nil {
		return nil, err
	}
	w := writer{uid: t.UID, gid: t.GID}
	for _, f := range files {
		switch path := filepath.Join(t.Dir, f.name); {
		case slices.Contains(done.Added, f.name):
			err = w.create(path, f.data, t.Mode)
		case slices.Contains(done.Replaced, f.name):
			err = w.replace(path, f.data, t.Mode)
		}
		if err != nil {
			return nil, errors.Join(err, w.undo())
		}
	}
	if err := check(); err != nil {
		return nil, errors.Join(err, w.undo())
	}
	return done, nil
}

// plan decides what happens to each file.
func (t *Target) plan(files []file, replace []string) (*Installed, error) {
	for _, name := range replace {
		if !slices.ContainsFunc(files, func(f file) bool { return f.name == name }) {
			return nil, fmt.Errorf("--replace: the directory has no file named %q", name)
		}
	}
	p := &Installed{Dir: t.Dir, Added: []string{}, Replaced: []string{}, Kept: []string{}}
	for _, f := range files {
		old, err := os.ReadFile(filepath.Join(t.Dir, f.name))
		sum := sha256.Sum256(old)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			p.Added = append(p.Added, f.name)
		case err != nil:
			return nil, err
		case bytes.Equal(old, f.data):
		case slices.Contains(replace, f.name), hex.EncodeToString(sum[:]) == packagedConfig:
			p.Replaced = append(p.Replaced, f.name)
		default:
			p.Kept = append(p.Kept, f.name)
		}
	}
	if len(replace) == 0 && len(p.Kept) > 0 {
		return nil, fmt.Errorf("%s already has %s with other content: name the files to replace with --replace", t.Dir, strings.Join(p.Kept, ", "))
	}
	unasked := slices.Contains(slices.Concat(p.Added, p.Replaced), ConfigFile) && !slices.Contains(replace, ConfigFile)
	if _, err := os.Stat(t.Store); err == nil && unasked {
		return nil, fmt.Errorf("this node has already run, and a cluster never merges stores: stop the node, and move %s away. To keep its messages, add --replace %s", t.Store, ConfigFile)
	}
	return p, nil
}

// readNodeFiles reads a copy of NodeDir. The configuration comes last, so that a node never sees it without the other files.
func readNodeFiles(dir string) (files []file, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
	}
	switch {
	case has(CAKeyFile):
		return nil, fmt.Errorf("%s has the CA's private key, which must not be on a node: copy and install only the directory %s", dir, NodeDir)
	case !has(ConfigFile):
		return nil, fmt.Errorf("%s has no %s: specify the directory %s that quorate init has written", dir, ConfigFile, NodeDir)
	}
	var names []string
	for _, e := range entries {
		if name := e.Name(); !strings.HasPrefix(name, ".") && name != ConfigFile {
			names = append(names, name)
		}
	}
	for _, name := range append(names, ConfigFile) {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: name, data: data})
	}
	return files, nil
}
