package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/cluster/sitelink"
	"github.com/quorate/quorate/internal/cluster/standby"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/storage/wal"
)

func siteCommand() *cobra.Command {
	c := &cobra.Command{Use: "site", Short: "Promote a standby site, or turn a former primary site into a standby site"}
	c.AddCommand(sitePromoteCommand(), siteFollowCommand())
	return c
}

// printSite prints the replication lag of a standby site's node.
func printSite(out io.Writer, s *console.Site) error {
	if s == nil {
		return nil
	}
	late := time.Duration(s.BehindMillis) * time.Millisecond
	state := fmt.Sprintf("%d entries and %v behind", s.Behind, late)
	switch {
	case s.Fetching && s.Last > 0 && !s.Undated:
		state = fmt.Sprintf("receiving a snapshot; until it is complete, the data that was confirmed in the last %v is missing", late)
	case s.Fetching:
		state = "receiving a snapshot"
	case s.Last == 0:
		state = "the lag is unknown: the primary site has not reported its position since this node started"
	case s.Undated:
		state = fmt.Sprintf("the lag is unknown: at least %d entries are missing, and the primary site has not reported their age", s.Behind)
	case s.Unknown || s.Problem != "":
		late += timing.MaxLag
		state = fmt.Sprintf("the lag is unknown: replication has stopped. This node has all messages that were confirmed until %s (%v ago). "+
			"Any later messages are missing", formatTime(time.Now().Add(-late)), late)
	case s.Behind == 0:
		state = "0 entries behind"
	}
	_, err := fmt.Fprintf(out, "\nreplicating from %s: %s\n", cmp.Or(s.Leader, "another cluster"), state)
	return err
}

// siteConfirmTimeout is how long confirmedSite waits for the next response of the primary site.
const siteConfirmTimeout = timing.MaxLag + 2*time.Second

// confirmedSite returns the status of a standby node once the primary site has confirmed it after
// the call began. If no confirmation arrives in time, confirmedSite marks the lag as unknown,
// because "0 entries behind" would then only describe the past.
func confirmedSite(ctx context.Context, node *console.Client, st console.Status) console.Status {
	ctx, cancel := context.WithTimeout(ctx, siteConfirmTimeout)
	defer cancel()
	for began := time.Now(); st.Site != nil && st.Ready; {
		if timing.Sleep(ctx, pollInterval) != nil {
			if st.Site.Behind == 0 {
				st.Site.Unknown, st.Ready, st.Reason = true, false, "the primary site does not respond"
			}
			break
		}
		waited := time.Since(began) - timing.MaxLag // the response may come from a slave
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
		Short: "Promote a standby node to master of a new cluster",
		Long: `Stops replicating from the primary site. This node bootstraps a new cluster with the data that
it has received, and starts serving clients. Data that it has not received is not part of the
new cluster; 'quorate cluster status' shows an upper bound for that data. Nodes of the primary
site cannot join the new cluster.

Stop the nodes of the primary site first. The command refuses to run if it finds that site serving,
but it cannot tell an unreachable site from a stopped one.
Without --force, it reads the whole store, and also refuses if a file is damaged.`,
		Args: cobra.NoArgs,
	}
	s := socketsOf(c)
	force := c.Flags().Bool("force", false, "promote even if messages are damaged, or if the primary site is serving; the two clusters then run independently")
	var timeout time.Duration
	periodVar(c.Flags(), &timeout, "timeout", time.Minute, "how long to wait until the node serves clients")
	c.RunE = func(c *cobra.Command, _ []string) error {
		clients, err := s.clients()
		if err != nil {
			return err
		}
		if len(clients) != 1 {
			return usageError{errors.New("promote only one node: the other nodes join it")}
		}
		answers, _, err := queryStatus(c.Context(), clients)
		if err != nil {
			return err
		}
		result := &promotion{change: change{Node: answers[0].Node}, Site: confirmedSite(c.Context(), clients[0], answers[0]).Site}
		setResult(c.Context(), result)
		if err := printSite(c.OutOrStdout(), result.Site); err != nil {
			return err
		}
		if err := clients[0].Ask(c.Context(), http.MethodPost, "/api/v1/site/promote", api.Promotion{Force: *force}, nil); err != nil {
			return err
		}
		result.Promoted, result.undoing = true, permanent
		fmt.Fprint(c.OutOrStdout(), missingSubscriptions, endedCredentials)
		if !*force {
			fmt.Fprintln(c.OutOrStdout(), "no master of the primary site was reachable; if only the network is down, both sites are serving from now on")
		}
		ctx, cancel := context.WithTimeout(c.Context(), timeout)
		defer cancel()
		st, err := awaitMaster(ctx, clients[0])
		if err != nil {
			return err
		}
		fmt.Fprint(c.OutOrStdout(), requiredLine(st.Requires))
		return presentChange(c, result, "%s is now master", answers[0].Node)
	}
	return c
}

// A promotion is the result of "site promote".
type promotion struct {
	change
	Site     *console.Site `json:"site,omitempty"` // the lag before the promotion
	Promoted bool          `json:"promoted"`
}

// awaitMaster waits until a promoted node has restarted and is master.
func awaitMaster(ctx context.Context, node *console.Client) (console.Status, error) {
	reason := "it is restarting"
	for {
		st, err := node.Status(ctx)
		if err == nil && st.Role == console.Master {
			return st, nil
		}
		if err == nil && st.Fault && len(st.Requires) > 0 && st.Role != console.Following {
			return st, fmt.Errorf("the node was promoted but does not serve: %s", printable(st.Reason))
		}
		if err == nil && st.Reason != "" {
			reason = st.Reason
		} else if errors.Is(err, console.ErrNotRunning) {
			reason = "it is not running: see its log"
		}
		if timing.Sleep(ctx, 100*time.Millisecond) != nil {
			return st, fmt.Errorf("the node was promoted but is not serving yet: %s", printable(reason))
		}
	}
}

func siteFollowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "follow",
		Short: "Turn a stopped node of the former primary site into a standby node",
		Long: `Moves the store of this node aside, so that the node replicates from the cluster that the
follow setting names. The node must be stopped.

The command first shows the data that the other cluster never received: the number of log
entries, and the pending messages among them. The old store is kept in a subdirectory of the
store directory until you delete it.`,
		Args: cobra.NoArgs,
	}
	s := localSocketsOf(c)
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
			return errors.New("follow is not set in the configuration: set it to the console addresses of the current primary site")
		}
		member, err := standby.Member(vfs.Default, cfg.Store.Dir)
		if err != nil {
			return err
		}
		result := &formerStore{Store: cfg.Store.Dir}
		if setResult(c.Context(), result); !member {
			return presentf(c, result, "%s does not hold the store of a cluster member: the node will replicate from the primary site when it starts", cfg.Store.Dir)
		}
		if !exists(filepath.Join(cfg.Store.Dir, replica.Leaving)) { // otherwise an interrupted run has already printed this
			if err := result.printUnreplicated(c.Context(), c.OutOrStdout(), cfg); err != nil {
				return err
			}
		}
		to, err := moveStoreAside(cfg.Store.Dir, time.Now())
		if err != nil {
			return err
		}
		result.OldStore = to
		return presentf(c, result, "the old store was moved to %s; start the node to replicate from the primary site", to)
	}
	return c
}

// A formerStore is the result of "site follow".
type formerStore struct {
	Store    string `json:"store"`
	OldStore string `json:"oldStore,omitempty"` // where its contents were moved

	// These fields are missing if the command cannot determine the unreplicated messages.
	Unreplicated map[string]int `json:"unreplicated,omitzero"` // pending messages by destination
	After        string         `json:"after,omitempty"`       // the value for "store salvage --after"
}

// printUnreplicated prints the data in the local store that the current primary site never
// received.
func (f *formerStore) printUnreplicated(ctx context.Context, out io.Writer, cfg *config.Config) (err error) {
	dir := cfg.Store.Dir
	identity, err := membership.LoadIdentity(vfs.Default, dir)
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
		_, err := fmt.Fprintln(out, "the primary site was not promoted from this node's cluster, so it is not known to have any data of this store")
		return err
	}
	lost, err := old.After(ctx, wal.Index(s.Position))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d log entries after entry %d never reached the current primary site\n", lost.Entries, s.Position)
	f.Unreplicated, f.After = map[string]int{}, cmp.Or(s.Landmark, "0")
	for _, q := range lost.Messages {
		f.Unreplicated[q.Name] += int(q.Messages)
		fmt.Fprintf(out, "  %d pending messages in %s\n", q.Messages, printable(q.Name))
	}
	if !sharesEntry(ctx, old, otherSite(cfg), wal.Index(s.Position)) {
		fmt.Fprintln(out, "the primary site's log does not confirm that it has the earlier entries of this store: if this site has ever returned to a disk snapshot, "+
			"more messages may exist only here, and --after 0 lists all messages")
	}
	fmt.Fprintf(out, "to list the later messages, run: quorate store salvage DIR --after %s\n", f.After)
	if s.Unchecked {
		fmt.Fprintln(out, "the promotion was forced: if the primary site has reported damaged messages, use --after 0, because this store may have intact copies")
	}
	if cfg.Store.Replicas > 1 {
		fmt.Fprintln(out, "the other nodes of this site may have further messages: run that command there too")
	}
	return nil
}

func otherSite(cfg *config.Config) []standby.Leader {
	return node.Leaders(vfs.Default, cfg, slog.New(slog.DiscardHandler))
}

// sharesEntry reports whether a leader has the entry at of the old store, or its last entry if its log is shorter.
// It compares the data, because a store that has returned to a disk snapshot can repeat indexes and terms.
func sharesEntry(ctx context.Context, old backup.Source, leaders []standby.Leader, at wal.Index) bool {
	own, err := old.Log(ctx, at, "")
	if err == nil && own.Last < at {
		own, err = old.Log(ctx, own.Last, "")
	}
	return err == nil && len(own.Entries) > 0 && slices.ContainsFunc(leaders, func(l standby.Leader) bool {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		e := own.Entries[0]
		p, err := l.Log(ctx, e.Index, "")
		return err == nil && len(p.Entries) > 0 && p.Entries[0].Term == e.Term && bytes.Equal(p.Entries[0].Data, e.Data)
	})
}

// fetchSuccession asks the primary site which cluster it replaced when it was promoted. It returns
// nil if all nodes report none. Only the promoted node knows the answer.
func fetchSuccession(ctx context.Context, cfg *config.Config) (*api.Succession, error) {
	var errs []error
	for _, l := range otherSite(cfg) {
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
		return nil, fmt.Errorf("the primary site does not respond: %w", errors.Join(errs...))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("the promoted node of the primary site may not have responded: start it, or remove it from follow if it is lost: %w", errors.Join(errs...))
	}
	return nil, nil
}

// moveStoreAside moves the contents of dir to a subdirectory and returns its path. The subdirectory
// gets its final name only when the move is complete. Until then no node starts, and a repeated
// call continues the move.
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
		if name := e.Name(); belongsToStore(name) {
			if err := os.Rename(filepath.Join(dir, name), filepath.Join(leavingDir, name)); err != nil {
				return "", err
			}
		}
	}
	to := filepath.Join(dir, "former-"+now.UTC().Format("20060102T150405Z"))
	if err := platform.Sync(leavingDir); err != nil {
		return to, err
	}
	if err := os.Rename(leavingDir, to); err != nil {
		return to, err
	}
	return to, platform.Sync(dir)
}

// belongsToStore reports whether a file moves with the store. Only root can move lost+found, and the node still needs
// the keys of the other site.
func belongsToStore(name string) bool {
	return !isFormer(name) && !slices.Contains([]string{replica.Leaving, "lost+found", sitelink.PinsFile}, name)
}

func isFormer(name string) bool { return len(name) > 7 && name[:7] == "former-" }
