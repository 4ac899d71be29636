package cli

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/backup/site"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/api"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/replica/seat"
	"github.com/quorate/quorate/wal"
)

func siteCommand() *cobra.Command {
	c := &cobra.Command{Use: "site", Short: "Follow another cluster, and take its place"}
	c.AddCommand(sitePromoteCommand(), siteFollowCommand())
	return c
}

// printSite tells how a node follows another cluster.
func printSite(out io.Writer, s *console.Site) error {
	if s == nil {
		return nil
	}
	late := time.Duration(s.BehindMillis) * time.Millisecond
	state := fmt.Sprintf("%d entries and %v behind", s.Behind, late)
	switch {
	case s.Fetching && s.Last > 0:
		state = fmt.Sprintf("a checkpoint is on its way; until it has come, all that was confirmed in the last %v is missing", late)
	case s.Fetching:
		state = "a checkpoint is on its way"
	case s.Last == 0:
		state = "the lag is unknown: the first site has not answered since this node started"
	case s.Unknown || s.Problem != "":
		state = fmt.Sprintf("the lag is unknown: the first site does not answer. This node has all messages that were confirmed until %s (%v ago). "+
			"Later messages, if there are any, are missing", formatTime(time.Now().Add(-late)), late)
	case s.Behind == 0:
		state = "0 entries behind"
	}
	_, err := fmt.Fprintf(out, "\nfollows %s: %s\n", cmp.Or(s.Leader, "another cluster"), state)
	return err
}

// sitePatience is how long a status waits for the next answer of the first site.
const siteConfirmTimeout = 2 * time.Second

// confirmedSite returns a status of a second site that the first site has confirmed after the call began.
// Without such a confirmation, "0 entries" would only describe the past, so the lag is marked as unknown.
func confirmedSite(ctx context.Context, node *console.Client, st console.Status) console.Status {
	ctx, cancel := context.WithTimeout(ctx, siteConfirmTimeout)
	defer cancel()
	for began := time.Now(); st.Site != nil && st.Ready; {
		if sleep(ctx, pollInterval) != nil {
			if st.Site.Behind == 0 {
				st.Site.Unknown, st.Ready, st.Reason = true, false, "the first site does not answer"
			}
			break
		}
		waited := time.Since(began)
		if next, err := node.Status(ctx); err == nil {
			if st = next; st.Site != nil && st.Site.Behind == 0 && st.Site.BehindMillis < waited.Milliseconds() {
				break
			}
		}
	}
	return st
}

func sitePromoteCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "promote",
		Short: "Make a node that follows another cluster lead",
		Long: `Ends the following. This node founds a new cluster with all that has come, and serves
clients. What had not come is lost to it: quorate cluster status says how much that is at
most. Nodes of the first cluster cannot join.

While the first cluster serves, this is refused: stop its nodes first.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	force := c.Flags().Bool("force", false, "do it although the first cluster serves: two clusters go on then, each with messages of its own")
	var timeout time.Duration
	periodVar(c.Flags(), &timeout, "timeout", time.Minute, "how long to wait until the node serves")
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		if len(clients) != 1 {
			return usageError{errors.New("promote is for one node: the others join it")}
		}
		answers, _, err := queryStatus(c.Context(), clients)
		if err != nil {
			return err
		}
		if st := confirmedSite(c.Context(), clients[0], answers[0]).Site; st != nil {
			if err := printSite(c.OutOrStdout(), st); err != nil {
				return err
			}
		}
		if err := clients[0].Ask(c.Context(), http.MethodPost, "/api/v1/site/promote", api.Promotion{Force: *force}, nil); err != nil {
			return err
		}
		if !*force {
			fmt.Fprintln(c.OutOrStdout(), "no master of the first site was reached; if only the network is down, both sites serve from now on")
		}
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		if err := awaitMaster(ctx, clients[0]); err != nil {
			return err
		}
		return printResult(c, "%s leads", answers[0].Node)
	}
	return c
}

// awaitLead waits until a node that starts anew serves clients.
func awaitMaster(ctx context.Context, node *console.Client) error {
	reason := "it starts anew"
	for {
		st, err := node.Status(ctx)
		if err == nil && st.Role == console.Master {
			return nil
		}
		if err == nil && st.Reason != "" {
			reason = st.Reason
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the node was promoted, and does not serve yet: %s", printable(reason))
		}
	}
}

func siteFollowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "follow",
		Short: "Have the stopped node of a former cluster follow the one that took its place",
		Long: `Puts the store of this node aside, so that it follows the cluster that follow in its
configuration names. It first says what that cluster never got: how many entries of the
log, and the messages among them that are still pending. The node has to be stopped. The
store stays in a directory within its own until you remove it.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		src, err := s.sources()
		if err != nil {
			return err
		}
		cfg, _, err := config.Load(src)
		if err != nil {
			return err
		}
		if len(cfg.Store.Follow) == 0 {
			return errors.New("the configuration has no follow: name the consoles of the cluster that leads now")
		}
		member, err := site.Member(vfs.Default, cfg.Store.Dir)
		if err != nil {
			return err
		}
		if !member {
			return printResult(c, "%s has no store of a cluster: the node follows when it starts", cfg.Store.Dir)
		}
		if !exists(filepath.Join(cfg.Store.Dir, replica.Leaving)) { // else an earlier run has told it, and was interrupted
			if err := printUnreplicated(c.Context(), c.OutOrStdout(), cfg); err != nil {
				return err
			}
		}
		to, err := moveStoreAside(cfg.Store.Dir, time.Now())
		if err != nil {
			return err
		}
		return printResult(c, "the former store is in %s; start the node, and it follows", to)
	}
	return c
}

// tellLost says what the cluster that leads now never got from this one.
func printUnreplicated(ctx context.Context, out io.Writer, cfg *config.Config) (err error) {
	dir := cfg.Store.Dir
	identity, err := seat.LoadIdentity(vfs.Default, dir)
	if err != nil {
		return err
	}
	old, err := backup.OpenStopped(vfs.Default, dir, Version)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	s, err := fetchSuccession(ctx, cfg)
	if err != nil {
		return err
	}
	if s == nil || s.Cluster != hex.EncodeToString(identity.Cluster[:]) {
		_, err := fmt.Fprintln(out, "the cluster to follow did not take the place of this one: nothing of this store is known to be there")
		return err
	}
	lost, err := old.After(ctx, wal.Index(s.Position))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d entries of the log never arrived there, after entry %d\n", lost.Entries, s.Position)
	for _, q := range lost.Messages {
		fmt.Fprintf(out, "  %d pending messages of %s\n", q.Messages, printable(q.Name))
	}
	return nil
}

// succession asks the cluster to follow whose place it took.
func fetchSuccession(ctx context.Context, cfg *config.Config) (*api.Succession, error) {
	var errs []error
	for _, l := range node.Leaders(cfg) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		var s api.Site
		err := l.Source.(*backup.Remote).Ask(ctx, http.MethodGet, "/site", &s)
		cancel()
		if err == nil && s.Succeeded != nil {
			return s.Succeeded, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", l.Name, err))
		}
	}
	if len(errs) == len(cfg.Store.Follow) {
		return nil, fmt.Errorf("the cluster to follow does not answer: %w", errors.Join(errs...))
	}
	return nil, nil
}

// putAside moves all that is in a directory into one within it, which gets its last name when all is
// there: until then no node starts, and another run goes on.
func moveStoreAside(dir string, now time.Time) (string, error) {
	names, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	leavingDir := filepath.Join(dir, replica.Leaving)
	if err := os.Mkdir(leavingDir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	for _, e := range names {
		if name := e.Name(); name != replica.Leaving && !isFormer(name) && name != "lost+found" { // which is root's
			if err := os.Rename(filepath.Join(dir, name), filepath.Join(leavingDir, name)); err != nil {
				return "", err
			}
		}
	}
	to := filepath.Join(dir, "former-"+now.UTC().Format("20060102T150405Z"))
	return to, errors.Join(platform.Sync(leavingDir), os.Rename(leavingDir, to), platform.Sync(dir))
}

func isFormer(name string) bool { return len(name) > 7 && name[:7] == "former-" }
