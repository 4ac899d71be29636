package cli

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

func storeCommand() *cobra.Command {
	c := &cobra.Command{Use: "store", Short: "Verify, dump or salvage the store of a stopped node"}
	c.AddCommand(storeVerifyCommand(), storeDumpCommand(), storeSalvageCommand())
	return c
}

func storeVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "verify DIR...",
		Short: "Verify every record of a store",
		Long: `Reads and verifies every record of a store's log and index, and prints the result. The command
changes nothing. The node must be stopped. Log entries that are not yet in the index are
verified but not applied; the node applies them when it starts. The exit status is 1 if the
store is damaged.

With --compare, give the stores of all nodes of a cluster. The command verifies them, and then
checks that they have the same contents at the same log entry. The exit status is 4 if no
difference was found but a store is behind and could not be compared.`,
		Args: cobra.MinimumNArgs(1),
	}
	compare := c.Flags().Bool("compare", false, "compare the contents of the stores with each other")
	c.RunE = func(c *cobra.Command, dirs []string) error {
		out := c.OutOrStdout()
		if *compare && len(dirs) < 2 {
			return usagef("--compare requires at least two stores")
		}
		var errs []error
		result := new(storeVerification)
		setResult(c.Context(), result)
		for _, dir := range dirs {
			release, err := recovery.Lock(recovery.Disk, dir)
			if err != nil {
				return errors.Join(append(errs, err)...)
			}
			defer release()
			if len(dirs) > 1 {
				fmt.Fprintf(out, "%s\n", dir)
			}
			log, err := verifyLog(out, dir)
			damage := errors.Join(append([]error{err, verifyIndex(out, dir, log)}, replica.VerifyFiles(vfs.Default, dir)...)...)
			errs = append(errs, damage)
			result.Stores = append(result.Stores, verifiedStore{Directory: dir, Intact: damage == nil, Problem: errorText(damage),
				Segments: log.Segments, Bytes: log.Bytes, First: log.First, Last: log.Last, Term: log.State.Term})
		}
		if err := errors.Join(errs...); err != nil || !*compare {
			return err
		}
		return result.compare(out, dirs)
	}
	return c
}

// A storeVerification is the result of "store verify".
type storeVerification struct {
	Stores  []verifiedStore `json:"stores"`
	Entry   wal.Index       `json:"entry,omitempty"`   // at which the stores were compared
	Digests []storeDigest   `json:"digests,omitempty"` // of the stores that have that entry
	Equal   bool            `json:"equal,omitempty"`
}

type verifiedStore struct {
	Directory string    `json:"directory"`
	Intact    bool      `json:"intact"`
	Problem   string    `json:"problem,omitempty"`
	Segments  int       `json:"segments"` // this and the following fields describe the log
	Bytes     int64     `json:"bytes"`
	First     wal.Index `json:"first"`
	Last      wal.Index `json:"last"`
	Term      uint64    `json:"term"`
}

type storeDigest struct {
	Directory string `json:"directory"`
	Digest    string `json:"digest"`
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// verifyLog returns a zero report with an error.
func verifyLog(out io.Writer, dir string) (wal.Report, error) {
	r, err := replica.VerifyLog(vfs.Default, dir)
	fmt.Fprintf(out, "log: %d segments, %d bytes, %d entries from %d to %d, term %d, committed %d\n",
		r.Segments, r.Bytes, r.Entries, r.First, r.Last, r.State.Term, r.State.Commit)
	if !r.Clean && err == nil {
		fmt.Fprintln(out, "log: not closed cleanly")
	}
	if r.Torn > 0 && err == nil {
		fmt.Fprintf(out, "log: the last %d bytes are incomplete and will be truncated, as after an interrupted write\n", r.Torn)
	}
	for _, name := range r.Leftover {
		fmt.Fprintf(out, "log: %s is not needed and will be removed\n", name)
	}
	if err != nil {
		return wal.Report{}, fmt.Errorf("log: %w", err)
	}
	fmt.Fprintln(out, "log: intact")
	return r, nil
}

// verifyIndex also checks that the index has all entries before the log, and that it has a log.
func verifyIndex(out io.Writer, dir string, log wal.Report) error {
	index := filepath.Join(dir, disk.StateDir)
	if _, err := vfs.Default.Stat(index); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("index: the directory %s is missing", index) // a node creates it before its log
	}
	if err := store.Verify(vfs.Default, index, prefixWriter{out, "index: "}); err != nil {
		return fmt.Errorf("index: %w", err)
	}
	switch applied, err := store.AppliedIndex(vfs.Default, index); {
	case err != nil:
		return fmt.Errorf("index: %w", err)
	case log.First > 0 && log.Last == 0 && applied > 0:
		return fmt.Errorf("index: it ends at entry %d, but the log is empty, so later entries may be lost", applied)
	case log.First > max(applied, 1)+1: // the bootstrap has no log entry
		return fmt.Errorf("index: it ends at entry %d, but the log starts at entry %d, so the entries between them are lost", applied, log.First)
	}
	fmt.Fprintln(out, "index: intact")
	return nil
}

// A prefixWriter writes a prefix before each line. Each call of Write must pass exactly one line.
type prefixWriter struct {
	out    io.Writer
	prefix string
}

// Write implements io.Writer.
func (l prefixWriter) Write(p []byte) (int, error) {
	if _, err := fmt.Fprintf(l.out, "%s%s", l.prefix, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func storeDumpCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dump DIR",
		Short: "Print the log segments, the log records or the index of a store",
		Args:  cobra.ExactArgs(1),
	}
	records := c.Flags().Bool("records", false, "print every record")
	index := c.Flags().Bool("index", false, "print the index instead of the log")
	data := c.Flags().Int("data", 0, "number of data bytes to print for each entry")
	c.RunE = func(c *cobra.Command, args []string) error {
		out := streamOf(c)
		release, err := recovery.Lock(recovery.Disk, args[0])
		if err != nil {
			return err
		}
		if wantsJSON(c.Context()) {
			out = &dumpEncoder{out: out}
		}
		if *index {
			return errors.Join(store.Dump(vfs.Default, filepath.Join(args[0], disk.StateDir), out), release())
		}
		err = wal.Dump(vfs.Default, filepath.Join(args[0], disk.LogDir), out, wal.DumpOptions{Records: *records, Data: *data})
		return errors.Join(err, release())
	}
	return c
}

// A dumpEncoder turns each line of a dump into a line of JSON. The details of a record depend on the format of the store,
// so they remain a text.
type dumpEncoder struct {
	out     io.Writer
	partial []byte
}

// dumpLine matches the offset, if a line has one, and the first word after a count.
var dumpLine = regexp.MustCompile(`^(?: *(\d+)  )?((?:\d+ )?(\w*).*)`)

// Write implements io.Writer.
func (d *dumpEncoder) Write(p []byte) (int, error) {
	for d.partial = append(d.partial, p...); ; {
		line, rest, whole := bytes.Cut(d.partial, []byte("\n"))
		if !whole {
			return len(p), nil
		}
		m := dumpLine.FindStringSubmatch(string(line))
		record := struct {
			Kind   string      `json:"kind"`
			Offset json.Number `json:"offset,omitempty"`
			Text   string      `json:"text"`
		}{m[3], json.Number(m[1]), m[2]}
		if err := printJSONLine(d.out, record); err != nil {
			return 0, err
		}
		d.partial = rest
	}
}

// compare prints the digests of several stores at a common log entry, and returns an error if
// they differ. A store that lacks that entry is only behind. This is not a fault, but it makes the
// result unknown (exitUnknown).
func (v *storeVerification) compare(out io.Writer, dirs []string) error {
	c, err := recovery.Compare(recovery.Disk, dirs)
	sums, compared := map[[sha256.Size]byte]bool{}, 0
	for _, d := range c.Digests {
		if d.Behind {
			fmt.Fprintf(out, "%s: does not have entry %d yet, not compared\n", d.Dir, c.Index)
			continue
		}
		sums[d.Sum] = true
		v.Entry, v.Digests = c.Index, append(v.Digests, storeDigest{d.Dir, fmt.Sprintf("%x", d.Sum)})
		compared++
		fmt.Fprintf(out, "%s: at entry %d of term %d: %x\n", d.Dir, c.Index, c.Term, d.Sum)
	}
	switch {
	case err != nil:
		return err
	case len(sums) > 1:
		return fmt.Errorf("the stores differ at entry %d", c.Index)
	case compared < len(dirs):
		fmt.Fprintf(out, "incomplete: %d of %d stores have entry %d; whether the others agree is unknown\n", compared, len(dirs), c.Index)
		return printedError{"a store is behind, and was not compared", exitUnknown}
	}
	v.Equal = true
	fmt.Fprintln(out, "all stores have the same state")
	return nil
}
