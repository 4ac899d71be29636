package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "Check, compare or reload the configuration, or print its reference"}
	c.AddCommand(configCheckCommand(), configDiffCommand(), configReloadCommand(), configReferenceCommand())
	return c
}

func configReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reference",
		Short: "Print the reference of all configuration keys as Markdown",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := io.WriteString(c.OutOrStdout(), config.Reference())
			return err
		},
	}
}
