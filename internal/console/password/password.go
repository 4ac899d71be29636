// Package password keeps the generated password of the console's administrator.
//
// A node stores the password in a [File] that only its own user can read. The cluster stores only a hash,
// in a [Record], so the log, a backup and a standby site do not reveal the password. The file has a record
// too, and the node merges both in both directions. It therefore needs no quorum to generate or check a password.
//
// The record can have several hashes: if no running node has a copy of the password, as after the
// loss of a node, a node adds another one. A reset begins a new generation, which replaces all earlier passwords.
package password

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A Record lists the passwords of one generation. They have 130 random bits, so a fast hash suffices.
type Record struct {
	Generation int64    `json:"generation"`
	Hashes     []string `json:"hashes"` // SHA-256, in hexadecimal
}

// ParseRecord decodes the result of [Record.String]. An empty text is a record without passwords.
func ParseRecord(text string) (Record, error) {
	var r Record
	if text == "" {
		return r, nil
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Record{}, fmt.Errorf("decode the record of the console's password: %w", err)
	}
	return r, nil
}

// String encodes the record.
func (r Record) String() string {
	text, _ := json.Marshal(r) // cannot fail for numbers and strings
	return string(text)
}

// Merge returns the passwords of the later generation, or those of both records if their generations are equal.
func (r Record) Merge(o Record) Record {
	switch {
	case o.Generation > r.Generation:
		return o
	case o.Generation < r.Generation:
		return r
	}
	all := slices.Concat(r.Hashes, o.Hashes)
	slices.Sort(all)
	return Record{Generation: r.Generation, Hashes: slices.Compact(all)}
}

// Accepts reports whether the record lists a password.
func (r Record) Accepts(password string) bool { return slices.Contains(r.Hashes, hashOf(password)) }

// Equal reports whether both records have the same passwords.
func (r Record) Equal(o Record) bool {
	return r.Generation == o.Generation && slices.Equal(r.Hashes, o.Hashes)
}

// Another returns a new password, and the record in which it is valid beside those of r.
func (r Record) Another() (string, Record) {
	password := rand.Text()
	return password, r.Merge(Record{Generation: r.Generation, Hashes: []string{hashOf(password)}})
}

// Replacement returns a new password, and the record in which it replaces those of r. The generation is derived from
// the time, so that it also replaces a password of which this node has not heard.
func (r Record) Replacement(now time.Time) (string, Record) {
	return Record{Generation: max(r.Generation+1, now.UnixMilli())}.Another()
}

func hashOf(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// A File is what one node stores. The zero value has no password.
type File struct {
	Password string `json:"password,omitempty"` // this node's copy; obsolete unless Known accepts it
	Known    Record `json:"known"`              // a store without a quorum may not have applied the cluster's record
	Cluster  uint64 `json:"cluster,omitempty"`  // the cluster that the passwords belong to; 0 until the node has joined one
}

// FileName is the name of the File in the data directory.
const FileName = "console.password"

// Load reads the file in dir. It returns the zero value if there is none.
func Load(dir string) (File, error) {
	var s File
	path := filepath.Join(dir, FileName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil {
		return File{}, fmt.Errorf("read %s: %w", path, err)
	}
	return s, nil
}

// Save replaces the file in dir. Only the process's user can read it.
func (s File) Save(dir string) error {
	f, err := os.CreateTemp(dir, FileName+"-*"+disk.TempSuffix)
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(f).Encode(s), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, FileName))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return platform.Sync(dir)
}
