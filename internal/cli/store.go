package cli

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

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
			errs = append(errs, err, verifyIndex(out, dir, log))
			errs = append(errs, replica.VerifyFiles(vfs.Default, dir)...)
		}
		if err := errors.Join(errs...); err != nil || !*compare {
			return err
		}
		return compareStores(out, dirs)
	}
	return c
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
		release, err := recovery.Lock(recovery.Disk, args[0])
		if err != nil {
			return err
		}
		if *index {
			return errors.Join(store.Dump(vfs.Default, filepath.Join(args[0], disk.StateDir), c.OutOrStdout()), release())
		}
		err = wal.Dump(vfs.Default, filepath.Join(args[0], disk.LogDir), c.OutOrStdout(), wal.DumpOptions{Records: *records, Data: *data})
		return errors.Join(err, release())
	}
	return c
}

// compareStores prints the digests of several stores at a common log entry, and returns an error if
// they differ. A store that lacks that entry is only behind. This is not a fault, but it makes the
// result unknown (exitUnknown).
func compareStores(out io.Writer, dirs []string) error {
	c, err := recovery.Compare(recovery.Disk, dirs)
	sums, compared := map[[sha256.Size]byte]bool{}, 0
	for _, d := range c.Digests {
		if d.Behind {
			fmt.Fprintf(out, "%s: does not have entry %d yet, not compared\n", d.Dir, c.Index)
			continue
		}
		sums[d.Sum] = true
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
		return exitUnknown
	}
	fmt.Fprintln(out, "all stores have the same state")
	return nil
}
