package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/node"
)

func explainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "explain",
		Short: "Show the settings that apply to a destination, and where they are configured",
		Long: `Shows the settings that apply to a queue or a topic: its policy with the source line of each
value, the destinations that its messages are copied or forwarded to, and the limits that all
destinations share.

With --config, the command reads the file as a node would, and no node has to be running.
Otherwise it queries the running node of the data directory, or of --url.

  quorate explain queue orders.eu --config conf/activemq.xml
  quorate explain topic prices --config conf/activemq.xml --all
  quorate explain access ann orders.eu --config conf/activemq.xml`,
	}
	for _, k := range []struct {
		name string
		kind message.Kind
	}{{"queue", message.Queue}, {"topic", message.Topic}, {"tempQueue", message.TempQueue}, {"tempTopic", message.TempTopic}} {
		c.AddCommand(explainKind(k.name, k.kind))
	}
	c.AddCommand(explainAccess())
	return c
}

func explainKind(name string, kind message.Kind) *cobra.Command {
	c := &cobra.Command{
		Use:   name + " NAME",
		Short: "Show the settings that apply to the " + name + " NAME",
		Args:  cobra.ExactArgs(1),
	}
	all := c.Flags().Bool("all", false, "also show the settings that have their default value")
	s := settingsOf(c)
	nodes := &sockets{remote: remoteOf(c)}
	c.RunE = func(c *cobra.Command, args []string) error {
		destination, err := nameOf(name, args[0])
		if err != nil {
			return err
		}
		x, reasons, err := explain(c.Context(), s, nodes, message.Destination{Kind: kind, Name: destination})
		if err != nil {
			return err
		}
		return present(c, x, func(out io.Writer) error {
			if err := (*explanation)(&x).print(out, *all); err != nil || reasons == nil {
				return err
			}
			fmt.Fprintln(out)
			return printReasons(out, reasons)
		})
	}
	return c
}

// explain returns the settings of a destination. If a file or flags define a configuration, or if
// no node is running, it evaluates the configuration itself. Otherwise it queries the node of the
// data directory, or the first node that answers at a URL.
func explain(ctx context.Context, s *settings, nodes *sockets, d message.Destination) (x console.Explanation, reasons []model.Reason, err error) {
	if byURL, err := nodes.remote.selected(s.file != "" || len(s.changed())+len(s.define) > 0); err != nil {
		return x, nil, err
	} else if byURL {
		_, running, err := nodes.preferMaster(ctx)
		if err != nil {
			return x, nil, err
		}
		return explainAt(ctx, running, d)
	}
	if s.file == "" && os.Getenv(config.FileVariable) == "" && !s.configures() {
		place, err := s.locate(nil) // the running node may have another file than the installation
		if err != nil {
			return x, nil, err
		}
		if x, reasons, err = explainAt(ctx, console.NewClient(place.AdminSocket), d); !errors.Is(err, console.ErrNotRunning) {
			return x, reasons, err
		}
	}
	cfg, report, err := s.load(nil)
	if err != nil {
		return x, nil, err
	}
	x, err = node.Explain(cfg, report, d)
	return x, nil, err
}

// explainAt queries a running node. For a queue, the master also returns the reasons why messages are not being consumed.
func explainAt(ctx context.Context, running *console.Client, d message.Destination) (x console.Explanation, reasons []model.Reason, err error) {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(5*time.Second))
	defer cancel()
	x, err = running.Explain(ctx, d)
	if d.Kind == message.Queue && err == nil && running.Ask(ctx, http.MethodGet, "/api/v1/queues/"+url.PathEscape(d.Name)+"/why", nil, &reasons) != nil {
		reasons = nil // there is no master, or the queue does not exist yet
	}
	return x, reasons, err
}

// An explanation is a console.Explanation with methods that print it as text.
type explanation console.Explanation

// print writes the explanation as text. Configured values come before default values.
func (x *explanation) print(out io.Writer, all bool) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", x.Destination)
	file := x.File
	if file == "" {
		file = "no file: specify one with --config or " + config.FileVariable
	}
	fmt.Fprintf(&b, "read from    %s\n", file)
	fmt.Fprintf(&b, "policy       %s\n", entryText(x.Policy, "none: the defaults apply"))
	for _, o := range x.Others {
		fmt.Fprintf(&b, "             %s also matches but does not apply: only one entry applies, in ActiveMQ's order of precedence\n", entryText(o, ""))
	}
	if x.Redelivery.From != "" {
		fmt.Fprintf(&b, "redelivery   %s\n", entryText(x.Redelivery, ""))
	}
	b.WriteByte('\n')
	rest, err := printSettings(&b, "ATTRIBUTE", x.Settings, all)
	if err != nil {
		return err
	}
	if rest > 0 {
		fmt.Fprintf(&b, "%d attributes have their default values; --all shows them\n", rest)
	}
	if len(x.Routing) > 0 {
		b.WriteByte('\n')
		if err := x.routing(&b); err != nil {
			return err
		}
	}
	b.WriteByte('\n')
	if _, err := printSettings(&b, "SHARED LIMIT", x.Limits, true); err != nil {
		return err
	}
	_, err = io.WriteString(out, b.String())
	return err
}

func entryText(h console.ExplainedEntry, none string) string {
	switch {
	case h.From == "":
		return none
	case h.Pattern == "":
		return "the default entry (" + h.From + ")"
	}
	return h.Pattern + " (" + h.From + ")"
}

// printSettings prints a table of the configured settings. If all is true, the settings with
// default values follow. Otherwise their number is returned.
func printSettings(out io.Writer, heading string, keys []console.ExplainedSetting, all bool) (rest int, err error) {
	var set, unset [][]string
	for _, k := range keys {
		if k.Name == console.SendWhenFull {
			k.Name = "send when a limit is hit"
		}
		if k.From != "" || k.Value != k.Default {
			set = append(set, []string{k.Name, quoteEmpty(k.Value), quoteEmpty(k.Default), k.From})
		} else {
			unset = append(unset, []string{k.Name, quoteEmpty(k.Value), quoteEmpty(k.Default), "default"})
		}
	}
	if !all {
		rest, unset = len(unset), nil
	}
	rows := append(set, unset...)
	if len(rows) == 0 {
		return rest, nil
	}
	return rest, printTable(out, []string{heading, "VALUE", "DEFAULT", "FROM"}, rows, nil)
}

// quoteEmpty returns v, or a pair of quotes if v is empty.
func quoteEmpty(v string) string {
	if v == "" {
		return `""`
	}
	return v
}

func (x *explanation) routing(out io.Writer) error {
	var rows [][]string
	for _, w := range x.Routing {
		from := w.From
		if from == "" {
			from = "default"
		}
		when := "always"
		if w.When != "" {
			when = w.When
		}
		rows = append(rows, []string{w.Verb, w.Other, when, from})
	}
	return printTable(out, []string{"ROUTING", "DESTINATION", "WHEN", "FROM"}, rows, nil)
}
