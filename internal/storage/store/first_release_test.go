package store

import (
	"archive/zip"
	"encoding/binary"
	"fmt"
	"io"
	"path"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/disk"
)

// releasedDigest is the digest that the first release computed for the store and the log in
// testdata. They contain random operations, including unfinished staged transactions and uploads.
const releasedDigest = "7f35fde3f6bc9f4e12fa07104efe8dc080be0bdc337863ceae62fcd179bd0b83"

// TestFirstRelease opens a store written by the first release and also replays its log into a new
// store. Both must have the original digest.
func TestFirstRelease(t *testing.T) {
	z, err := zip.OpenReader("testdata/first-release.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	fs, log := vfs.NewMem(), &memLog{t: t}
	for _, f := range z.File {
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		if f.Name == "log" {
			for len(b) > 0 {
				n, k := binary.Uvarint(b)
				log.entries = append(log.entries, b[k:k+int(n)])
				b = b[k+int(n):]
			}
			continue
		}
		if err := fs.MkdirAll(path.Dir(f.Name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := disk.ReplaceFile(fs, path.Dir(f.Name), path.Base(f.Name), b, vfs.WriteCategoryUnspecified); err != nil {
			t.Fatal(err)
		}
	}
	var report strings.Builder
	if err := Verify(fs, "store", &report); err != nil {
		t.Errorf("%v\n%s", err, &report)
	}
	for _, dir := range []string{"store", "replayed"} {
		s := log.open(t, fs, dir, Options{})
		if at, _, _ := s.Applied(); int(at) != len(log.entries) {
			t.Errorf("%s: at %d of %d entries", dir, at, len(log.entries))
		}
		if got := fmt.Sprintf("%x", digest(t, s)); got != releasedDigest {
			t.Errorf("%s: digest %s, want %s", dir, got, releasedDigest)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
