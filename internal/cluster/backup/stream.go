package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
)

// A streamed backup is a tar archive of a backup directory. BACKUP is the last file, so an
// interrupted stream has no manifest. A stream has no archived log and contains only the state at
// its start. An encrypted stream is one age file that contains the archive.

// Stream writes a backup of a node to w. The backup is verified if the node is a Verifier.
func Stream(ctx context.Context, src Source, w io.Writer, o Options) (c *Copy, err error) {
	if node, ok := src.(*Stopped); ok { // its latest messages are only in its log
		if err := replica.Replay(node.log, node.state, node.log.LastIndex()); err != nil {
			return nil, fmt.Errorf("start the backup: %w", err)
		}
	}
	s, err := src.Begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("start the backup: %w", err)
	}
	defer endCheckpoint(ctx, src, s.ID)
	c = &Copy{Name: s.Time.UTC().Format(nameLayout), Manifest: newManifest(s, nil)}
	if err := o.recipients().encrypt(w, func(w io.Writer) error { return c.stream(ctx, src, &s, w, o) }); err != nil {
		return nil, err
	}
	sendReceipt(ctx, src, c, o)
	return c, nil
}

func (c *Copy) stream(ctx context.Context, src Source, s *Shot, w io.Writer, o Options) (err error) {
	out := tar.NewWriter(w)
	head := func(name string, size int64) error {
		return out.WriteHeader(&tar.Header{Name: path.Join(c.Name, name), Size: size, Mode: 0o640, ModTime: s.Time, Format: tar.FormatPAX})
	}
	p, _ := o.progress(c.Files)
	for i := range c.Files {
		f := &c.Files[i]
		if err := head(path.Join(stateDir, f.Name), f.Size); err != nil {
			return err
		}
		if f.SHA256, err = send(ctx, src, s.ID, f, out, p); err != nil {
			return fmt.Errorf("copy %s: %w", f.Name, err)
		}
	}
	if node := verifierOf(src, s); node != nil {
		if err := c.verifyAt(ctx, node, s.ID); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(&c.Manifest, "", " ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	text = fmt.Appendf(text, sumLine, sha256.Sum256(text))
	if err := head(manifestFile, int64(len(text))); err != nil {
		return err
	}
	_, err = out.Write(text)
	return errors.Join(err, out.Close())
}

// send copies a file of a checkpoint to w, and returns its SHA-256 checksum.
func send(ctx context.Context, src Source, checkpointID string, f *File, w io.Writer, p *rateLimiter) (string, error) {
	from, err := src.Read(ctx, checkpointID, f.Name)
	if err != nil {
		return "", err
	}
	defer from.Close()
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(sum, w), p.reader(ctx, from))
	if err == nil && n != f.Size {
		err = fmt.Errorf("received %d of %d bytes", n, f.Size)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

// Unpack extracts a streamed backup into the new directory dir and returns the backup.
// It refuses a stream that contains more than one backup.
func Unpack(ctx context.Context, fsys vfs.FS, dir string, r io.Reader) (*Copy, error) {
	if err := disk.MakeDir(fsys, fsys.PathJoin(dir, stateDir), 0o750); err != nil {
		return nil, err
	}
	for in, hasManifest := tar.NewReader(r), false; ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			if err = checkEnd(r); err == nil {
				return load(fsys, dir)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%w: read the stream: %w", ErrDamaged, err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		to := fsys.PathJoin(dir, manifestFile)
		if name := path.Base(h.Name); name != manifestFile {
			if !plainName(name) || path.Base(path.Dir(h.Name)) != stateDir {
				return nil, fmt.Errorf("%w: the stream contains the unexpected file %q: if it is an archive of a backup directory, unpack it and restore that directory", ErrDamaged, h.Name)
			}
			to = fsys.PathJoin(dir, stateDir, name)
		} else if hasManifest {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, errSecondBackup)
		} else {
			hasManifest = true
		}
		if err := unpack(ctx, fsys, to, in); err != nil {
			return nil, err
		}
	}
}

var errSecondBackup = errors.New("another backup follows the first: unpack the archive with 'tar --ignore-zeros', and restore one of its directories")

// checkEnd refuses a second archive in the 16 MiB after the first. Other data may follow: tar and tapes fill
// their last block, and the backup command's standard error can go to the same file, as under nohup.
func checkEnd(r io.Reader) error {
	rest, err := io.ReadAll(io.LimitReader(r, 16<<20))
	for _, magic := range []string{"\x00ustar", "age-encryption.org/", "\x1f\x8b\x08"} { // plain, encrypted and gzip
		if bytes.Contains(rest, []byte(magic)) {
			return errSecondBackup
		}
	}
	return err
}

func unpack(ctx context.Context, disk vfs.FS, to string, r io.Reader) error {
	f, err := disk.Create(to, category)
	if err != nil {
		return err
	}
	if _, err = io.Copy(f, r); errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: the stream is truncated", ErrDamaged)
	}
	return errors.Join(err, f.Close(), ctx.Err())
}
