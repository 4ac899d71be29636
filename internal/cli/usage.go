package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// usagef returns an error for an invalid command line. The exit status is 2.
func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// checkUsage wraps the argument and flag checks of c and of all its subcommands, so that each
// failed check returns a usageError. line is the whole command line.
func checkUsage(c *cobra.Command, line []string) {
	for _, sub := range c.Commands() {
		checkUsage(sub, line)
	}
	check := c.Args
	if check == nil && c.HasSubCommands() {
		return // cobra or rejectUnknownCommands reports unknown names
	}
	c.Args = func(c *cobra.Command, args []string) error {
		err := checkValuesGiven(c, line)
		if err == nil && check != nil {
			err = check(c, args)
		}
		switch {
		case err == nil:
		case strings.Contains(err.Error(), cobraArgumentCount) && len(args) == 0:
			err = errors.New("an argument is missing")
		case strings.Contains(err.Error(), cobraArgumentCount):
			err = fmt.Errorf("wrong number of arguments: %q", args)
		}
		for _, flags := range []func() error{c.ValidateRequiredFlags, c.ValidateFlagGroups, func() error { return checkNotEmpty(c) }} {
			if err == nil {
				err = flags()
			}
		}
		if err != nil {
			return usagef("%w\nusage: %s", err, c.UseLine())
		}
		return nil
	}
}

// checkValuesGiven refuses a flag that takes another flag as its value, as after an unset shell variable. The lost flag
// could be --dry-run or a selection. The node commands and producer remove no messages, so their scripts keep working.
func checkValuesGiven(c *cobra.Command, line []string) error {
	if c.GroupID == "node" || c.Name() == "producer" {
		return nil
	}
	lookup := func(word string) *pflag.Flag {
		if name, long := strings.CutPrefix(word, "--"); long {
			return c.Flags().Lookup(name)
		} else if len(word) == 2 && word[0] == '-' {
			return c.Flags().ShorthandLookup(word[1:])
		}
		return nil
	}
	for i := 0; i+1 < len(line) && line[i] != "--"; i++ {
		next, _, _ := strings.Cut(line[i+1], "=")
		if f := lookup(line[i]); f != nil && f.NoOptDefVal == "" && lookup(next) != nil {
			return fmt.Errorf("%s requires a value, but a flag follows: if that is the value, write %[1]s=VALUE", line[i])
		}
	}
	return nil
}

// checkNotEmpty refuses a blank value, as from an unset shell variable, where the default would move or remove other
// messages. For other flags, an empty value selects the default.
func checkNotEmpty(c *cobra.Command) error {
	names := []string{"config", "id", "to", "url"}
	if slices.Contains([]string{"move", "remove", "retry"}, c.Name()) {
		names = append(names, "selector")
	}
	for _, name := range names {
		if f := c.Flags().Lookup(name); f != nil && f.Changed && strings.TrimSpace(f.Value.String()) == "" {
			return fmt.Errorf("--%s is empty: give a value, or omit the flag", name)
		}
	}
	return nil
}
