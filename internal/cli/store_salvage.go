package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cluster/recovery"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
	"github.com/quorate/quorate/internal/migrate/salvage"
	"github.com/quorate/quorate/internal/storage/wal"
)

func storeSalvageCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "salvage DIR",
		Short: "List and re-enqueue the messages that only a diverged store has",
		Long: `Lists the pending and scheduled messages that a stopped store received after it diverged
from the cluster. With --to, the command also sends them to their queues and subscriptions
in the cluster, as quorate import does. Another run creates no duplicates. The store is
never changed.

A diverged node has recorded the last log entry that it shares with the cluster. Any other
store needs --after, with the value that 'restore', 'cluster recover', 'site follow' or
'store verify --compare' has printed. That value names an entry and the master that wrote it.
The command refuses a store that has no record of that master.

  quorate store salvage /var/lib/quorate/leveldb
  quorate store salvage /var/lib/quorate/leveldb --to 'failover:(tcp://a:61616,tcp://b:61616)'`,
		Args: cobra.ExactArgs(1),
	}
	im := &storeImport{migration: &migration{from: &traffic{quiet: true}, to: &traffic{}, moved: map[string]int{}}}
	f := c.Flags()
	f.StringVar(&im.to.url, "to", "", "OpenWire `URL` of the cluster; without it, the messages are only listed")
	f.StringVar(&im.to.user, "to-user", "", "user name at the broker")
	f.StringVar(&im.to.password, "to-password", "", "password at the broker")
	f.StringVar(&im.to.tokenFile, "to-token-file", "", "`file` with an OAuth 2 token for the broker")
	f.BoolVar(&im.merge, "merge", false, "send scheduled messages even if they could miss a recipient, their sender lacks a permission, or their migration is unfinished")
	after := f.String("after", "", "log `entry` that the cluster has, such as 25-9f3a1c0b2d4e5f60; 0 selects all messages")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := interruptible(c.Context())
		defer stop()
		dir := args[0]
		var known *replica.Landmark
		if f.Changed("after") {
			m, err := replica.ParseLandmark(*after)
			if err != nil {
				return usagef("--after: %v", err)
			}
			known = &m
		}
		release, err := recovery.Lock(recovery.Disk, dir)
		if err != nil {
			return err
		}
		defer release()
		s, common, err := salvage.Open(ctx, recovery.Disk, dir, known)
		if errors.Is(err, salvage.ErrNoPosition) {
			return usagef("%s: %v: give the --after value that a restore or recovery has printed, or --after 0 for all messages", dir, err)
		}
		if err != nil {
			return err
		}
		defer s.Close()
		return im.salvageFrom(ctx, c.OutOrStdout(), s, common)
	}
	return c
}

func (im *storeImport) salvageFrom(ctx context.Context, out io.Writer, s *content.Store, after wal.Index) error {
	im.from.out, im.from.paint = out, paintFor(out)
	source, listOnly := &amqstore.Source{Stores: []*content.Store{s}, Warnings: s.Warnings}, im.to.url == ""
	r := newImportReport(source, time.Now())
	r.contents = fmt.Sprintf("%s after log entry %d", plural(r.Messages, "message"), after)
	setResult(ctx, r)
	if err := r.printSource(out); err != nil {
		return err
	}
	if err := r.listMessageIDs(ctx, out, s); err != nil {
		return err
	}
	if listOnly {
		r.list(source)
		r.contents += "; nothing was sent, because --to is not given"
	} else if err := im.send(ctx, source, r); err != nil {
		r.Error = err.Error()
	}
	return r.finish(ctx, out, listOnly)
}

// A salvagedMessage is a message that only a diverged store has.
type salvagedMessage struct {
	Place string `json:"place"`
	ID    string `json:"id"`
}

// listMessageIDs prints the messages of s. With --json, it adds them to r instead.
func (r *importReport) listMessageIDs(ctx context.Context, out io.Writer, s *content.Store) error {
	line := func(place string, ref content.Ref) error {
		m, err := s.Read(ref)
		if err == nil && wantsJSON(ctx) {
			r.Salvaged = append(r.Salvaged, salvagedMessage{place, m.MessageID.String()})
		} else if err == nil {
			_, err = fmt.Fprintf(out, "%s  %s\n", printable(place), printable(m.MessageID.String()))
		}
		return cmp.Or(err, ctx.Err())
	}
	for _, b := range s.Backlogs {
		for _, ref := range b.Messages {
			if err := line(b.String(), ref); err != nil {
				return err
			}
		}
	}
	for _, j := range s.Jobs {
		if err := line("scheduled", j.Message); err != nil {
			return err
		}
	}
	return nil
}
