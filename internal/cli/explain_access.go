package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func explainAccess() *cobra.Command {
	c := &cobra.Command{
		Use:   "access USER DESTINATION",
		Short: "Show a user's permissions on a destination, and where they are configured",
		Long: `Shows the permissions of USER on a queue or a topic, and the configuration lines that grant
them. For a permission that is denied, it shows the lines that grant it to other users. The
command reads the files as a node would, and no node has to be running. An empty USER ("")
means an anonymous client.

  quorate explain access ann orders.eu --config conf/activemq.xml
  quorate explain access ann 'topic://prices.>' --config conf/activemq.xml`,
		Args: cobra.ExactArgs(2),
	}
	s := settingsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		d, err := message.ParseDestination(args[1])
		if err != nil {
			return err
		}
		if d.Composite() {
			return fmt.Errorf("%s is a composite destination: run the command for each destination separately", d)
		}
		cfg, _, err := s.load(nil)
		if err != nil {
			return err
		}
		if cfg.Access != nil && cfg.Access.Directory != nil {
			if cfg.Access, _, err = cfg.Access.Renewed(c.Context()); err != nil {
				return err
			}
		}
		x, err := explainRights(cfg.Access, args[0], d)
		if err != nil {
			return err
		}
		x.addVirtualTopic(cfg.Access, &cfg.Messaging.Virtual, args[0], d)
		return present(c, x, x.print)
	}
	return c
}

// rights lists the permissions of a user on a destination.
type rights struct {
	User        string   `json:"user"`
	Groups      []string `json:"groups"`
	Destination string   `json:"destination"`
	Rights      []right  `json:"rights"`
}

type right struct {
	Name    string `json:"name"`
	Allowed bool   `json:"allowed"`
	From    string `json:"from,omitempty"` // the configuration lines that decide
	For     string `json:"for"`
}

func explainRights(g *access.Guard, user string, d message.Destination) (*rights, error) {
	if g == nil {
		return nil, errors.New("the configuration has no authentication, so every client has all permissions")
	}
	id := g.Login.Find(user)
	if id == nil {
		return nil, fmt.Errorf("the user %q does not exist or cannot log in", user)
	}
	x := &rights{User: id.User, Groups: id.Groups, Destination: d.String()}
	for _, r := range []struct {
		right access.Right
		uses  string
	}{{access.Read, "subscribe, browse"}, {access.Write, "send"}, {access.Create, "create (also on first use), delete"}} {
		a := access.Answer{Allowed: true}
		if g.Permissions != nil {
			a = g.Permissions.Ask(id, r.right, access.Destination{Kind: access.Kind(d.Kind.String()), Name: d.Name})
		}
		x.Rights = append(x.Rights, right{r.right.String(), a.Allowed, a.By, r.uses})
	}
	return x, nil
}

// addVirtualTopic adds the permission for a topic that keeps the user from creating its consumer queue.
func (x *rights) addVirtualTopic(g *access.Guard, virtual *policy.Virtual, user string, d message.Destination) {
	if d.Kind != message.Queue {
		return
	}
	id := g.Login.Find(user)
	if topic := virtual.UncoveredTopic(g.Permissions, id, d.Name); topic != "" {
		source := access.Destination{Kind: access.Topic, Name: topic}
		x.Rights = append(x.Rights, right{Name: "read " + source.String(), From: g.Permissions.AskAll(id, access.Read, source).By, For: "create"})
	}
}

// print writes the permissions as text.
func (x *rights) print(out io.Writer) error {
	groups := strings.Join(x.Groups, ", ")
	if groups == "" {
		groups = "none"
	}
	if _, err := fmt.Fprintf(out, "%s\n\nuser    %s\ngroups  %s\n\n", x.Destination, x.User, groups); err != nil {
		return err
	}
	var rows [][]string
	for _, r := range x.Rights {
		allowed, from := "no", r.From
		if r.Allowed {
			allowed = "yes"
		}
		if from == "" && r.Allowed {
			from = "not restricted"
		} else if from == "" {
			from = "no matching entry"
		}
		rows = append(rows, []string{r.Name, allowed, from, r.For})
	}
	return printTable(out, []string{"PERMISSION", "ALLOWED", "FROM", "OPERATIONS"}, rows, nil)
}
