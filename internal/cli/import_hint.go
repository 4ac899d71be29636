package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/migrate/amqstore"
)

// withImportHint adds a suggestion to use quorate import to err, if dir holds an ActiveMQ store.
func withImportHint(err error, dir string) error {
	if err == nil {
		return nil
	}
	if found, _ := amqstore.Find(dir); len(found) > 0 { // the error of Find is ignored, because err already reports an unreadable directory
		return fmt.Errorf("%w\n%s holds a store of ActiveMQ, which only quorate import reads: %s", err, dir, amqstore.Command(dir, "--dry-run"))
	}
	return err
}

// hintingImport applies withImportHint to the arguments of a command and of its subcommands.
func hintingImport(c *cobra.Command) *cobra.Command {
	for _, sub := range c.Commands() {
		hintingImport(sub)
	}
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, dirs []string) error {
			err := run(c, dirs)
			for _, dir := range dirs {
				err = withImportHint(err, dir)
			}
			return err
		}
	}
	return c
}
