package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
)

// A rollingRestart is one run of 'cluster restart'.
type rollingRestart struct {
	*sockets
	force, dryRun bool
	timeout       time.Duration // for each step
	progress      io.Writer

	master string // as the command expects it
	result restartResult
}

// A restartResult is the outcome of 'cluster restart'.
type restartResult struct {
	Restarted []restartedNode `json:"restarted"`
	Remaining []string        `json:"remaining"` // in the order of their restarts
	Transfer  *transferResult `json:"transfer,omitempty"`
	Warnings  []string        `json:"warnings,omitempty"` // about drains that may have lost messages
}

type restartedNode struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	Millis  int64  `json:"millis"` // until the node had caught up
}

func clusterRestartCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restart",
		Short: "Restart all nodes one by one, while the cluster keeps serving clients",
		Long: `Restarts each slave and waits until it has caught up. The master then transfers leadership and
restarts last, so the master changes once. The command halts at the first problem.

A node keeps its process id, its flags and its environment variables. It reads its files again,
and runs the program that is now installed under its name, so the command also completes an upgrade.

The command refuses to begin if a node is missing or catching up, or if a node's program does not
accept its files. Without --force, it also refuses if changed files, the transfer or a drain would
drop messages, or if the cluster has no quorum while one node restarts. A single node simply restarts.
With clients="all", each node is drained first, and a drain that discards messages counts as a problem.`,
		Args: cobra.NoArgs,
	}
	r := &rollingRestart{sockets: socketsOf(c), result: restartResult{Restarted: []restartedNode{}, Remaining: []string{}}}
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "check all nodes and print the order, but restart none")
	c.Flags().BoolVar(&r.force, "force", false, "restart even if that drops messages, or pauses a cluster of two nodes")
	periodVar(c.Flags(), &r.timeout, "timeout", 5*time.Minute, "how long to wait for each node")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if r.timeout <= 0 {
			return usagef("--timeout must be more than 0")
		}
		if _, err := r.clients(); err != nil {
			return err
		}
		ctx, stop := interruptible(c.Context())
		defer stop()
		r.progress = c.OutOrStdout()
		setResult(ctx, &r.result)
		return r.run(ctx)
	}
	return c
}

func (r *rollingRestart) say(format string, args ...any) {
	fmt.Fprintln(r.progress, printable(fmt.Sprintf(format, args...)))
}

func (r *rollingRestart) warn(text string) {
	r.result.Warnings = append(r.result.Warnings, text)
	r.say("warning: %s", text)
}

func (r *rollingRestart) run(ctx context.Context) error {
	if err := r.limited(ctx, r.plan); err != nil {
		return fmt.Errorf("no node was restarted: %w", err)
	}
	r.say("every node can restart; the order is %s", strings.Join(r.result.Remaining, ", "))
	if r.dryRun {
		return nil
	}
	for len(r.result.Remaining) > 0 {
		if len(r.result.Warnings) > 0 && !r.force {
			return fmt.Errorf("halted before %s, because their drains could lose messages too: run the command again, with --force if you accept that", strings.Join(r.result.Remaining, ", "))
		}
		if err := r.limited(ctx, r.step); err != nil {
			return fmt.Errorf("%w\nhalted after %s, without completing %s: fix the cause, and run the command again when 'quorate cluster status --complete' succeeds",
				err, plural(len(r.result.Restarted), "node"), strings.Join(r.result.Remaining, ", "))
		}
	}
	r.say("restarted %s; the master is %s", plural(len(r.result.Restarted), "node"), r.master)
	if len(r.result.Warnings) > 0 && !r.force {
		return exit(1)
	}
	return nil
}

func (r *rollingRestart) limited(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	return step(ctx)
}

// plan checks every node, and fixes the order.
func (r *rollingRestart) plan(ctx context.Context) error {
	v, err := r.completeView(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range v.members() {
		errs = append(errs, t.blame(t.ask(ctx, http.MethodGet, "/cluster/restart/check", r.force, nil)))
		if t.member != v.Master {
			r.result.Remaining = append(r.result.Remaining, t.member)
		}
	}
	r.master, r.result.Remaining = v.Master, append(r.result.Remaining, v.Master)
	return errors.Join(errs...)
}

// completeView returns the master's view, or the reasons why the cluster cannot spare a node.
func (r *rollingRestart) completeView(ctx context.Context) (clusterView, error) {
	v, err := r.view(ctx)
	switch {
	case err != nil:
		return v, err
	case v.Site != nil:
		return v, errors.New("a standby site is not a member of the cluster: use quorate restart on its machine")
	case v.Master == "":
		return v, fmt.Errorf("there is no master: the state of %s is %s", v.Node, describeState(v.Status))
	}
	informed, err := withMaster(ctx, v.answers, v.responders)
	if err != nil {
		return v, err
	}
	v.Status = bestInformed(informed)
	if reasons := incompleteReasons(v.Status); len(reasons) > 0 {
		return v, fmt.Errorf("the cluster is not complete: %s", strings.Join(reasons, "; "))
	}
	return v, nil
}

// step restarts the next node, or transfers leadership if only the master remains.
func (r *rollingRestart) step(ctx context.Context) error {
	v, err := r.awaitComplete(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(r.result.Remaining, func(member string) bool { return member != v.Master || len(v.Members) == 1 })
	if i < 0 {
		return r.transfer(ctx, &v)
	}
	done, err := r.restart(ctx, &v, r.result.Remaining[i])
	if err != nil {
		return err
	}
	r.result.Restarted, r.result.Remaining = append(r.result.Restarted, done), slices.Delete(r.result.Remaining, i, i+1)
	r.say("%s is back with version %s, and has caught up after %v", done.Node, done.Version, (time.Duration(done.Millis) * time.Millisecond).Round(100*time.Millisecond))
	if isPreferred(&v, done.Node) {
		r.say("%s is the preferred master, so it takes over in about a minute", done.Node)
	}
	return nil
}

// awaitComplete waits until the cluster can spare a node. It fails if another node than expected has become master.
func (r *rollingRestart) awaitComplete(ctx context.Context) (v clusterView, err error) {
	err = retryUntilDone(ctx, func() (err error) {
		v, err = r.completeView(ctx)
		return err
	})
	switch {
	case err != nil, v.Master == r.master:
	case isPreferred(&v, v.Master), len(v.Members) <= v.Quorum: // without a quorum, each restart leads to an election
		r.say("%s has become master", v.Master)
		r.master = v.Master
	default:
		err = fmt.Errorf("the master has changed unexpectedly from %s to %s: see the logs of both nodes", r.master, v.Master)
	}
	return v, err
}

func isPreferred(v *clusterView, member string) bool {
	return slices.ContainsFunc(v.Members, func(m console.Member) bool { return m.MemberName == member && m.Preferred })
}

// transfer chooses a preferred slave if there is one, because that node would otherwise cause a second transfer.
func (r *rollingRestart) transfer(ctx context.Context, v *clusterView) error {
	if r.result.Transfer != nil {
		return fmt.Errorf("%s has become master again before its restart", v.Master)
	}
	to := ""
	if i := slices.IndexFunc(v.Members, func(m console.Member) bool { return m.Preferred && m.MemberName != v.Master }); i >= 0 {
		to = v.Members[i].MemberName
	}
	result, err := requestTransfer(ctx, v.responders, to, r.force)
	if err != nil {
		return err
	}
	result.print(r.progress)
	r.master, r.result.Transfer = result.To, &result
	return nil
}

// restart restarts one member, and waits until it has caught up.
func (r *rollingRestart) restart(ctx context.Context, v *clusterView, member string) (restartedNode, error) {
	t, began := v.target(member), time.Now()
	var before console.Status
	if err := t.ask(ctx, http.MethodGet, "/cluster", false, &before); err != nil {
		return restartedNode{}, t.blame(err)
	}
	r.say("restarting %s", member)
	if before.Edge == console.EdgeAccepting && len(v.Members) > 1 { // a stop drains too, but cannot report discarded messages to this command
		if _, err := (&drainResult{change: change{Node: member}}).drain(ctx, t.via, &before); err != nil {
			r.warn(err.Error())
		}
	}
	// The request is never repeated. If its answer is lost, the start time shows whether it has arrived.
	unanswered := t.ask(ctx, http.MethodPost, "/cluster/restart", r.force, nil)
	if unanswered != nil && !isTransient(unanswered) {
		if before.Edge == console.EdgeAccepting {
			unanswered = errors.Join(unanswered, undoDrain(ctx, t.via, member))
		}
		return restartedNode{}, t.blame(unanswered)
	}
	var after console.Status
	var failure error // ends the wait
	err := retryUntilDone(ctx, func() (err error) {
		if after, err = r.statusOf(ctx, member); isLoginRefusal(err) {
			failure = fmt.Errorf("its state is unknown: %w", err)
			return nil
		}
		switch {
		case err != nil:
			return err
		case after.Started.Equal(before.Started):
			return errors.Join(errors.New("it has not stopped"), unanswered)
		case after.Lasting:
			failure = errors.New(after.Reason)
		case !after.Ready || after.Edge != "" && after.Edge != console.EdgeAccepting:
			return fmt.Errorf("its state is %s", describeState(after))
		}
		return nil
	})
	if err = errors.Join(err, failure); err != nil {
		return restartedNode{}, fmt.Errorf("%s is not back: %w\nread the log of that node, and start it on its machine if it has exited", member, err)
	}
	_, err = r.awaitComplete(ctx)
	return restartedNode{member, after.Version, time.Since(began).Milliseconds()}, err
}

// statusOf returns the status that a member itself reports.
func (r *rollingRestart) statusOf(ctx context.Context, member string) (st console.Status, err error) {
	v, err := r.view(ctx)
	if i := slices.IndexFunc(v.answers, func(st console.Status) bool { return st.Node == member }); i >= 0 {
		return v.answers[i], nil
	}
	if err == nil {
		err = v.target(member).ask(ctx, http.MethodGet, "/cluster", false, &st)
	}
	return st, err
}

// isLoginRefusal reports whether a request was refused for its login. Repeating it could lock the account.
func isLoginRefusal(err error) bool {
	refusal, answered := errors.AsType[*console.Refusal](err)
	return answered && (refusal.Status == http.StatusUnauthorized || refusal.Status == http.StatusForbidden)
}

// retryUntilDone calls try until it succeeds. If ctx ends first, the error has the last reason from before that end.
func retryUntilDone(ctx context.Context, try func() error) error {
	const interval = 250 * time.Millisecond
	reason := try()
	for reason != nil && timing.Sleep(ctx, interval) == nil {
		if err := try(); err == nil || ctx.Err() == nil {
			reason = err
		}
	}
	switch {
	case reason == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	}
	return fmt.Errorf("--timeout has passed: %s", reason.Error())
}
