package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
)

func passwordShowCommand() *cobra.Command {
	return loginCommand(&cobra.Command{
		Use:   "show",
		Short: "Print the generated login of the console",
		Long: `Prints a login with the role admin for the web console, the APIs and the metrics. The first use
generates the password. It works on every node, beside the configured users. If no running node
has a copy of the password, as after a restore, the command adds a second password.

Without a master, a new password works only on this node, until the cluster can store it.`,
	}, "/password/show", func(c *cobra.Command, why string) error {
		_, err := fmt.Fprintf(c.ErrOrStderr(), "Only this node accepts the login until the cluster can store it: %s\n", why)
		return err
	})
}

func passwordResetCommand() *cobra.Command {
	return loginCommand(&cobra.Command{
		Use:   "reset",
		Short: "Replace the generated login of the console",
		Long: `Generates and prints a new password, which replaces all generated passwords on every node.
The configured users keep their passwords.

The exit status is 1 if the cluster cannot store the change yet. The change then applies to this
node at once, and to the others as soon as the cluster can store it.`,
	}, "/password/reset", func(_ *cobra.Command, why string) error {
		return errors.New("the other nodes keep the previous password until the cluster can store this one: " + why)
	})
}

// loginCommand completes c as a command that prints the login from a route of the local node. It calls unpublished if
// the other nodes do not accept that login yet.
func loginCommand(c *cobra.Command, path string, unpublished func(c *cobra.Command, why string) error) *cobra.Command {
	s := localSocketsOf(c)
	c.Args = cobra.NoArgs
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		_, running, err := queryStatus(c.Context(), clients)
		if len(running) == 0 {
			return err
		}
		var login console.Login
		if err := running[0].Ask(c.Context(), http.MethodPost, path, nil, &login); err != nil {
			return err
		}
		err = present(c, login, func(out io.Writer) error {
			_, err := fmt.Fprintf(out, "user:     %s\npassword: %s\n", login.User, login.Password)
			return err
		})
		if err != nil || login.Unpublished == "" {
			return err
		}
		return unpublished(c, login.Unpublished)
	}
	return c
}

// consoleLoginNotes names the logins of cfg that a console refuses, although ActiveMQ accepts them.
func consoleLoginNotes(cfg *config.Config) (notes []string) {
	if len(cfg.Console.Ports) > 0 {
		notes = web.LockedOut(cfg.Console.Users, cfg.Access)
		if cfg.Console.Users == nil && cfg.Access == nil {
			notes = append(notes, `The console user "admin" has no default password. To get a login, run this command on a node: quorate password show`)
		}
	}
	if s := cfg.Store; len(s.Follow) > 0 && access.IsStock(s.FollowPassword) {
		notes = append(notes, fmt.Sprintf("The primary site refuses the followUser %q, unless an operator has chosen this stock password there.", s.FollowUser))
	}
	return notes
}
