package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// exportCommand returns the counterpart of ActiveMQ's export task. It writes the same archive as
// "backup -", which restore can read.
func exportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "export --file FILE", Short: "Export the store of a node to an archive file", Args: cobra.NoArgs, GroupID: "task",
		Long: `Writes the store of a node to FILE, a tar archive that 'quorate restore' can read. As in
ActiveMQ, --uri xbean:file:conf/activemq.xml selects the node. The node can keep running.
For incremental backups, use 'quorate backup'.`,
	}
	o := &backupRun{sockets: socketsOf(c), rate: 50 << 20}
	file := c.Flags().String("file", "", "archive file to create; it must not exist")
	uri := c.Flags().String("uri", "", "configuration of the node, as xbean:file:FILE")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *file == "" {
			return usageError{errors.New("--file is required")}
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
