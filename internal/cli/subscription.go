package cli

import (
	"fmt"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

func subscriptionCommand() *cobra.Command {
	c := &cobra.Command{Use: "subscription", Short: "List, create, replay or delete durable subscriptions"}
	c.AddCommand(subscriptionListCommand(), subscriptionShowCommand(), subscriptionMessagesCommand(), subscriptionHistoryCommand(), subscriptionReplayCommand(),
		subscriptionCreateCommand(), subscriptionDeleteCommand())
	return c
}

func subscriptionListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list [TEXT]", Short: "List durable subscriptions; TEXT filters by client ID, name or topic", Args: cobra.MaximumNArgs(1)}
	l := listingOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return l.show(c, l.allPages("subscriptions", args, func(s api.Subscription) string { return s.Client + "\x00" + s.Name }), subscriptionTable.print)
	}
	return c
}

var subscriptionTable = table[api.Subscription]{
	headings: []string{"CLIENT", "NAME", "TOPIC", "STATE", "PENDING", "SELECTOR", "OWNER", "OTHER OUTCOMES"},
	row: func(s api.Subscription) []string {
		state := "offline"
		if s.Active {
			state = "connected"
		}
		return []string{s.Client, s.Name, s.Topic, state, count(s.Messages), s.Selector, s.Owner, unusualCounts(s.Balance)}
	},
	optional: map[string]func(api.Subscription) bool{"OTHER OUTCOMES": func(s api.Subscription) bool { return unusualCounts(s.Balance) != "" }},
}

func subscriptionMessagesCommand() *cobra.Command {
	c := &cobra.Command{Use: "messages CLIENT NAME", Short: "List the messages of a durable subscription without consuming them", Args: cobra.ExactArgs(2)}
	return listMessages(c, messageTable, func(args []string, query url.Values) ([]string, error) {
		query["client"], query["name"] = args[:1], args[1:]
		return []string{"subscription", "messages"}, nil
	})
}

func subscriptionCreateCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "create CLIENT NAME TOPIC", Short: "Create a durable subscription before its client connects", Args: cobra.ExactArgs(3),
		Long: "Creates a durable subscription, so that the broker keeps messages for a client from now on.\nThe client uses the subscription when it subscribes with this client ID, name, topic and selector.\n" +
			"For a STOMP client, begin the selector with convert_string_expressions:.",
	}
	s := socketsOf(c)
	selector := c.Flags().String("selector", "", "keep only messages that match this selector, such as \"color = 'red'\"")
	c.RunE = func(c *cobra.Command, args []string) error {
		topic, err := nameOf("topic", args[2])
		if err != nil {
			return err
		}
		o := api.NewSubscription{Client: args[0], Name: args[1], Topic: topic, Selector: *selector}
		existed, err := s.lookUp(c.Context(), []string{"subscription"}, url.Values{"client": args[:1], "name": args[1:2]}, nil)
		if err != nil {
			return err
		}
		if err := s.api(c.Context(), http.MethodPost, []string{"subscriptions"}, nil, o, nil); err != nil {
			return err
		}
		result := change{Topic: topic, Client: o.Client, Subscription: o.Name}
		if existed {
			return presentChange(c, result, "the subscription %s of client %s exists already", o.Name, o.Client)
		}
		result.undoing = undoWith(c, "subscription delete", args[:2])
		return presentChange(c, result, "the subscription %s of client %s exists now", o.Name, o.Client)
	}
	return c
}

func subscriptionDeleteCommand() *cobra.Command {
	c := &cobra.Command{Use: "delete CLIENT NAME", Short: "Delete a durable subscription and its pending messages", Args: cobra.ExactArgs(2),
		Long: "Deletes a durable subscription that has no consumers. Its messages go to the bin.\n" + forceHelp}
	s := removalOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		query := url.Values{"client": args[:1], "name": args[1:]}
		var before api.Subscription
		if _, err := s.lookUp(c.Context(), []string{"subscription"}, query, &before); err != nil {
			return err
		}
		result := &change{Topic: before.Topic, Client: args[0], Subscription: args[1]}
		return s.run(c, request{method: http.MethodDelete, path: []string{"subscriptions"}, query: query}, result, func() string {
			if result.isEmpty() { // the bin has no entry
				result.undoing = undoWith(c, "subscription create", []string{args[0], args[1], destinationArg("topic", before.Topic)}, "selector", before.Selector)
			}
			return fmt.Sprintf("deleted the subscription %s of client %s with %s", args[1], args[0], result.messages())
		})
	}
	return c
}
