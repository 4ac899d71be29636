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

	"github.com/quorate/quorate/internal/recovery"
	"github.com/quorate/quorate/internal/storedir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/wal"
)

func storeCommand() *cobra.Command {
	c := &cobra.Command{Use: "store", Short: "Verify or dump a store that is not in use"}
	c.AddCommand(storeVerifyCommand(), storeDumpCommand())
	return c
}

func storeVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "verify DIR...",
		Short: "Read a store and check every record of it",
		Long: `Reads every record of a store's log and of its index, checks it, and tells what it
found. Nothing is changed. The node must not run. The exit code is 1 if something
is damaged. What the log holds beyond the index is checked record by record, and
applied when the node starts.

With --compare the stores of all nodes of a cluster are given. They are checked, and
then compared: each must hold the same at the same entry of the log. The exit code is 4
if no difference was found, but a store is behind and could not be compared.`,
		Args: cobra.MinimumNArgs(1),
	}
	compare := c.Flags().Bool("compare", false, "compare the contents of the stores with each other")
	c.RunE = func(c *cobra.Command, dirs []string) error {
		out := c.OutOrStdout()
		if *compare && len(dirs) < 2 {
			return usagef("--compare needs at least two stores")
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
			errs = append(errs, verifyLog(out, dir), verifyIndex(out, dir))
		}
		if err := errors.Join(errs...); err != nil || !*compare {
			return err
		}
		return compareStores(out, dirs)
	}
	return c
}

func verifyLog(out io.Writer, dir string) error {
	r, err := wal.Verify(vfs.Default, filepath.Join(dir, storedir.Log))
	fmt.Fprintf(out, "log: %d segments, %d bytes, %d entries from %d to %d, term %d, committed %d\n",
		r.Segments, r.Bytes, r.Entries, r.First, r.Last, r.State.Term, r.State.Commit)
	if !r.Clean && err == nil {
		fmt.Fprintln(out, "log: the process that wrote it did not close it")
	}
	if r.Torn > 0 {
		fmt.Fprintf(out, "log: %d bytes at the end are incomplete and will be cut; nothing in them was confirmed\n", r.Torn)
	}
	for _, name := range r.Leftover {
		fmt.Fprintf(out, "log: %s is not needed and will be removed\n", name)
	}
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	fmt.Fprintln(out, "log: sound")
	return nil
}

func verifyIndex(out io.Writer, dir string) error {
	index := filepath.Join(dir, storedir.State)
	if _, err := vfs.Default.Stat(index); errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(out, "index: none yet")
		return nil
	}
	if err := store.Verify(vfs.Default, index, prefixWriter{out, "index: "}); err != nil {
		return fmt.Errorf("index: %w", err)
	}
	fmt.Fprintln(out, "index: sound")
	return nil
}

// lines puts a word before each line that is written; each Write is one.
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
		Short: "Print the segments of a store's log, its records, or its index",
		Args:  cobra.ExactArgs(1),
	}
	records := c.Flags().Bool("records", false, "print every record")
	index := c.Flags().Bool("index", false, "print the index instead of the log")
	data := c.Flags().Int("data", 0, "print this many bytes of each entry")
	c.RunE = func(c *cobra.Command, args []string) error {
		release, err := recovery.Lock(recovery.Disk, args[0])
		if err != nil {
			return err
		}
		if *index {
			return errors.Join(store.Dump(vfs.Default, filepath.Join(args[0], storedir.State), c.OutOrStdout()), release())
		}
		err = wal.Dump(vfs.Default, filepath.Join(args[0], storedir.Log), c.OutOrStdout(), wal.DumpOptions{Records: *records, Data: *data})
		return errors.Join(err, release())
	}
	return c
}

// compareStores prints the digests of several stores, and returns an error if they differ. A store that
// lacks the compared entry is merely behind. That is not a fault, but it leaves the result unknown.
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
	fmt.Fprintln(out, "the same state")
	return nil
}
