package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/storage/wal"
)

// An encrypted backup has the layout of any other backup, so it is extended, checked and pruned
// without a private key. Each file in state/ is an age file. In the archived log, the first entry
// of each run holds an age file with the whole run as a Part, and the other entries have no data.
// The manifest and the commit times contain no messages and no queue names, and stay readable.

var errOtherKeys = errors.New("the keys differ from those of the latest backup: specify the same --recipient options, or make a new full backup")

// recipients is a sorted set of public keys. An empty set means no encryption.
type recipients []string

func (o Options) recipients() recipients {
	return slices.Compact(slices.Sorted(slices.Values(o.Recipients)))
}

// format returns the format of a backup for these keys. Only an encrypted backup needs the later format.
func (r recipients) format() int {
	if len(r) == 0 {
		return format
	}
	return encryptedFormat
}

// origin returns the File.Origin of a file after its encryption, so that only backups with the same
// keys share the file.
func (r recipients) origin(plain string) string {
	if len(r) == 0 || plain == "" {
		return plain
	}
	sum := sha256.Sum256(fmt.Append(nil, plain, r))
	return fmt.Sprintf("%x", sum[:16])
}

// encrypt encrypts the output of write to w.
func (r recipients) encrypt(w io.Writer, write func(io.Writer) error) error {
	if len(r) == 0 {
		return write(w)
	}
	//lint:ignore SA1019 existing keys are X25519 keys, and this function also accepts post-quantum ones
	keys, err := age.ParseRecipients(strings.NewReader(strings.Join(r, "\n")))
	if err != nil {
		return fmt.Errorf("public keys: %w", err)
	}
	plain, err := age.Encrypt(w, keys...)
	if err != nil {
		return fmt.Errorf("encrypt: %w", err)
	}
	if err := write(plain); err != nil {
		return err
	}
	return plain.Close()
}

// encryptEntries returns a run of at least one entry in the form of c's archived log.
func (c *Copy) encryptEntries(es []wal.Entry) ([]wal.Entry, error) {
	if len(c.Recipients) == 0 {
		return es, nil
	}
	var run bytes.Buffer
	err := recipients(c.Recipients).encrypt(&run, func(w io.Writer) error {
		_, err := w.Write((&Part{Cluster: c.Cluster, Entries: es}).Append(nil))
		return err
	})
	stored := slices.Clone(es)
	for i := range stored {
		stored[i].Data = nil
	}
	stored[0].Data = run.Bytes()
	return stored, err
}

// decrypt returns the contents of one of c's files.
func (c *Copy) decrypt(r io.Reader) (io.Reader, error) {
	if len(c.Recipients) == 0 {
		return r, nil
	}
	plain, err := age.Decrypt(r, c.Identities...)
	_, otherKey := errors.AsType[*age.NoIdentityMatchError](err)
	switch keys := strings.Join(c.Recipients, " or "); {
	case len(c.Identities) == 0:
		return nil, fmt.Errorf("the backup is encrypted: specify --identity with the private key of %s", keys)
	case otherKey:
		return nil, fmt.Errorf("the key in --identity does not fit: the backup needs the private key of %s", keys)
	}
	return plain, err
}

// decryptDamaged copies the contents of a damaged file to w, with zeros for the damaged chunks, at which decrypt
// would stop. It writes nothing if the file is missing, or lacks its intact header or last chunk.
func (c *Copy) decryptDamaged(disk vfs.FS, f File, w io.Writer) error {
	from, err := disk.Open(c.path(disk, f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	plain, size, err := age.DecryptReaderAt(from, info.Size(), c.Identities...)
	chunk := make([]byte, 64<<10) // the unit that age authenticates
	for at := int64(0); at < size && !isReadError(err); at += int64(len(chunk)) {
		clear(chunk)
		_, err = plain.ReadAt(chunk, at)
		if _, err := w.Write(chunk[:min(int64(len(chunk)), size-at)]); err != nil {
			return err
		}
	}
	if isReadError(err) {
		return err
	}
	return nil
}

// decryptEntries returns a function that takes the entries of c's archived log in order, and passes
// them to f with their original data.
func (c *Copy) decryptEntries(f func([]wal.Entry) error) func([]wal.Entry) error {
	if len(c.Recipients) == 0 {
		return f
	}
	var run Part
	return func(stored []wal.Entry) (err error) {
		es := make([]wal.Entry, len(stored))
		for i, e := range stored {
			if len(e.Data) > 0 { // after a crash, a run can start before the end of the previous run
				if run, err = c.decryptRun(e.Data); err != nil {
					return fmt.Errorf("%w: log entry %d: %w", ErrDamaged, e.Index, err)
				}
			}
			if len(run.Entries) == 0 || run.Entries[0].Index != e.Index || run.Cluster != c.Cluster {
				return fmt.Errorf("%w: the data of log entry %d is missing", ErrDamaged, e.Index)
			}
			es[i], run.Entries = run.Entries[0], run.Entries[1:]
		}
		return f(es)
	}
}

func (c *Copy) decryptRun(data []byte) (Part, error) {
	plain, err := c.decrypt(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(plain)
	}
	if err != nil {
		return Part{}, err
	}
	return DecodePart(data)
}
