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

// A referencedKey is a config.Key as "config reference --json" prints it.
type referencedKey struct {
	Name        string   `json:"name"`
	Flag        string   `json:"flag,omitempty"`
	Variable    string   `json:"variable,omitempty"`
	XML         []string `json:"xml,omitempty"`
	Type        string   `json:"type"`
	Default     string   `json:"default,omitempty"`
	Without     string   `json:"without,omitempty"`
	Description string   `json:"description"`
	Secret      bool     `json:"secret"`
}

func configReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reference",
		Short: "Print the reference of all configuration keys as Markdown",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var keys []referencedKey
			for _, k := range config.Keys() {
				keys = append(keys, referencedKey{k.Name, k.Flag, k.Env, k.XML, k.Type, k.Default, k.Without, k.Doc, k.Secret})
			}
			return present(c, keys, func(out io.Writer) error {
				_, err := io.WriteString(out, config.Reference())
				return err
			})
		},
	}
}
