package cli

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console/api"
)

// completeNames adds shell completion of queue or topic names to the subcommands of c. The names
// are fetched from the master.
func completeNames(c *cobra.Command, kind string) {
	for _, sub := range c.Commands() {
		firstArg, _, _ := strings.Cut(strings.TrimPrefix(sub.Use, sub.Name()+" "), " ")
		if firstArg != "NAME" && firstArg != "QUEUE" || sub.Name() == "create" {
			continue
		}
		sub.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			s := &sockets{remote: &remote{flag: flagsOf(c)}}
			s.file, _ = c.Flags().GetString("config")
			s.data, _ = c.Flags().GetStringArray("data")
			var found api.List[api.Destination]
			if err := s.api(c.Context(), http.MethodGet, []string{kind}, url.Values{"search": {typed + "*"}, "limit": {"1000"}}, nil, &found); err != nil {
				return nil, cobra.ShellCompDirectiveError
			}
			var names []string
			for _, d := range found.Items {
				if printable(d.Name) == d.Name {
					names = append(names, d.Name)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		}
	}
}
