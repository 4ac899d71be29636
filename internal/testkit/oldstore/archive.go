package oldstore

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The recorded stores. `make record NAME=import` writes them with real brokers.
//
//go:embed testdata
var recorded embed.FS

// Pack writes the archive of a recorded store: an ActiveMQ data directory, and the inventory of that ActiveMQ.
func Pack(t testing.TB, path, data, inventory string) {
	t.Helper()
	var b bytes.Buffer
	zip, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	w := tar.NewWriter(zip)
	add := func(name string, content []byte) {
		check(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(content))}))
		_, err := w.Write(content)
		check(t, err)
	}
	add("inventory.txt", []byte(inventory))
	eachFile(t, data, func(name string, content []byte) {
		if index := filepath.Base(filepath.Dir(name)); index != "dirty.index" && index != "plist.index" {
			add("data/"+name, content)
		}
	})
	check(t, w.Close())
	check(t, zip.Close())
	check(t, os.WriteFile(path, b.Bytes(), 0o644))
}

// Unpack returns a new copy of a recorded data directory, and the inventory of the ActiveMQ that wrote it.
func Unpack(t testing.TB, name string) (data, inventory string) {
	t.Helper()
	f, err := recorded.Open("testdata/" + name + ".tar.gz")
	check(t, err)
	defer f.Close()
	zip, err := gzip.NewReader(f)
	check(t, err)
	dir := t.TempDir()
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if err == io.EOF {
			return filepath.Join(dir, "data"), inventory
		}
		check(t, err)
		content, err := io.ReadAll(r)
		check(t, err)
		if h.Name == "inventory.txt" {
			inventory = string(content)
			continue
		}
		path := filepath.Join(dir, h.Name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, content, 0o644))
	}
}

// Fingerprint returns a hash of the names and contents of all files below a directory.
func Fingerprint(t testing.TB, dir string) string {
	t.Helper()
	sum := sha256.New()
	eachFile(t, dir, func(name string, content []byte) {
		fmt.Fprintf(sum, "%q %d ", name, len(content))
		sum.Write(content)
	})
	return fmt.Sprintf("%x", sum.Sum(nil))
}

func eachFile(t testing.TB, dir string, f func(name string, content []byte)) {
	t.Helper()
	files := os.DirFS(dir)
	check(t, fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		f(name, content)
		return err
	}))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Names lists the recorded stores. Each name consists of the format, the version of ActiveMQ, and
// the way that broker was stopped.
func Names(t testing.TB) (names []string) {
	t.Helper()
	entries, err := recorded.ReadDir("testdata")
	check(t, err)
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(e.Name(), ".tar.gz"))
	}
	return names
}
