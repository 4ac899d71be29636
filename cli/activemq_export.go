package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// exportCommand writes the store to one file, as ActiveMQ's task of that name. What is in the file is that of
// 'backup -', which 'restore' reads.
func exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "export --file FILE", Short: "Write the store of a node to one file", Args: cobra.NoArgs, GroupID: "task",
		Long: `Writes the store of a node to FILE, a tar archive that 'quorate restore' reads. As in
ActiveMQ --uri xbean:file:conf/activemq.xml says which node; this one may run. 'quorate
backup' copies only what is new.`,
	}
	o := &backupRun{sockets: socketsOf(c), rate: 50 << 20}
	file := c.Flags().String("file", "", "archive to write, which must not be there")
	uri := c.Flags().String("uri", "", "xbean:file:FILE, the configuration of the node")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *file == "" {
			return usageError{errors.New("--file says where the archive is to go")}
		}
		if *uri != "" {
			o.sockets.file = strings.TrimPrefix(strings.TrimPrefix(*uri, "xbean:"), "file:")
		}
		to, err := os.OpenFile(*file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("export: %w", err)
		}
		o.archive = *file
		c.SetOut(to)
		if err := errors.Join(o.run(c.Context(), c, "-"), to.Sync(), to.Close()); err != nil {
			return errors.Join(err, os.Remove(*file))
		}
		return nil
	}
	return c
}
