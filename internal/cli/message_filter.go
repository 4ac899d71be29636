package cli

import (
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

const wildcardHelp = `QUEUE can have ActiveMQ's wildcards: 'orders.*' stands for some queues, and '>' for all of them.
A wildcard covers only the queues for which you have the permission.`

// filterOf adds the flags that select messages by their content to c.
func filterOf(c *cobra.Command, verb string) *api.Filter {
	f, flags := new(api.Filter), c.Flags()
	flags.StringVar(&f.ID, "id", "", verb+" only messages with this JMSMessageID")
	flags.StringVar(&f.CorrelationID, "correlation-id", "", verb+" only messages with this JMSCorrelationID")
	flags.StringVar(&f.Selector, "selector", "", verb+" only messages that match this selector, such as \"JMSPriority > 4\"")
	flags.StringVar(&f.Text, "text", "", verb+" only messages whose body contains this text")
	return f
}

// refuseEmpty returns an error if a flag of filterOf, or one of the further flags, was given an empty value. An unset
// shell variable must not widen a change.
func refuseEmpty(c *cobra.Command, further ...string) error {
	for _, name := range append(further, "id", "correlation-id", "selector", "text") {
		if f := c.Flags().Lookup(name); f.Changed && f.Value.String() == "" {
			return usagef("--%s is empty", name)
		}
	}
	return nil
}
