package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

const replayHelp = `

The messages keep their order, ids, properties and bodies. They get the property QuorateReplay, and
lose their expiry. The command first counts them, and sends nothing if the history has a gap in the period.

Without --to, each message goes only to its source, and only if the source would accept it today.
The exit status is 1 if the replay leaves out a message of the period, or finds none.

A replay continues after a failover. If the command is interrupted, repeat it: the cluster remembers
the period and the progress, and sends no message twice. After a replay has finished, the same
command begins a new one.

` + timesHelp

func messageReplayCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "replay QUEUE --from TIME", Short: "Send the messages that were consumed from a queue again", Args: cobra.ExactArgs(1),
		Long: "Sends the messages that were consumed from a queue again, to that queue or another destination.\n" +
			"QUEUE can have ActiveMQ's wildcards, if you have the permissions for all that they can match." + replayHelp,
		Example: "  quorate message replay orders --from 18:00 --until 06:00 --dry-run\n  quorate message replay orders --from 90m --selector \"region = 1\" --to orders.repair",
	}
	r := replayOf(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if r.request.Queue, err = nameOf("queue", args[0]); err != nil {
			return err
		}
		return r.run()
	}
	return c
}

func subscriptionReplayCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "replay CLIENT NAME --from TIME", Short: "Send the messages that were consumed from a durable subscription again", Args: cobra.ExactArgs(2),
		Long: "Sends the messages that were consumed from a durable subscription again. Without --to, only this\nsubscription gets them, and the topic's other subscribers do not." + replayHelp,
	}
	r := replayOf(c)
	c.RunE = func(_ *cobra.Command, args []string) error {
		r.request.Client, r.request.Subscription = args[0], args[1]
		return r.run()
	}
	return c
}

// A replay is one run of a replay command.
type replay struct {
	*sockets
	command                 *cobra.Command
	period                  *pastPeriod
	filter                  *api.Filter
	dryRun, resume, restart bool

	request api.NewReplay
	state   api.Replay // as the master has last reported it
}

func replayOf(c *cobra.Command) *replay {
	r, f := &replay{sockets: socketsOf(c), command: c, period: pastPeriodOf(c, "replay"), filter: filterOf(c, "replay")}, c.Flags()
	f.StringVar(&r.request.To, "to", "", "send the messages to this queue, or to topic://NAME")
	f.BoolVar(&r.request.NewIDs, "new-ids", false, "give the copies new message ids, for consumers that drop duplicates")
	f.BoolVar(&r.dryRun, "dry-run", false, "check the request and count its messages, but send nothing")
	f.BoolVar(&r.request.SkipGaps, "skip-gaps", false, "send the other messages if the history has a gap; the exit status is still 1")
	f.BoolVar(&r.resume, "resume", false, "continue the unfinished replay with the same filters and target, even if it has another period")
	f.BoolVar(&r.restart, "restart", false, "abandon the unfinished replay with the same filters and target, and begin a new one")
	c.MarkFlagsMutuallyExclusive("resume", "restart")
	return r
}

func (r *replay) run() error {
	ctx, stop := signal.NotifyContext(r.command.Context(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := r.complete(ctx); err != nil {
		return err
	}
	if err := r.reachable(ctx); err != nil {
		return err
	}
	if r.dryRun {
		return r.preview(ctx)
	}
	if err := r.post(ctx, r.request, "replays"); err != nil {
		return fmt.Errorf("%w; nothing was sent%s", err, r.ofPeriod())
	}
	setResult(ctx, &r.state)
	r.note("%s", r.plan("replaying"))
	if err := r.send(ctx); err != nil {
		return fmt.Errorf("%w; at least %d of %d messages were sent: repeat the command to send the rest without duplicates", err, r.state.Sent, r.state.Total)
	}
	copies := api.Selection{Selector: fmt.Sprintf("QuorateReplay = '%s'", r.state.ID)}
	result := struct {
		api.Replay
		undoing
	}{r.state, r.undoArrival(r.command, r.state.Target, copies, r.state.Sent, "")}
	if err := presentChange(r.command, result, "%d sent to %s", r.state.Sent, r.state.Target); err != nil {
		return err
	}
	return errors.Join(r.omissions(), r.end(ctx))
}

// complete checks the flags, and adds them to the request.
func (r *replay) complete(ctx context.Context) (err error) {
	q := &r.request
	if err := refuseEmpty(r.command, "until", "to"); err != nil {
		return err
	}
	switch q.Filter = *r.filter; {
	case api.ReadsAsTime(q.To):
		return usagef("--to names the destination of the copies, but %q reads as a time: end the period with --until, or write queue://%[1]s", q.To)
	case r.resume:
		q.Unfinished = "resume"
	case r.period.from == "":
		return usagef("--from is required, such as --from 90m")
	case r.restart:
		q.Unfinished = "restart"
	}
	if q.From, q.Until, err = r.period.parse(time.Now()); err != nil {
		return err
	}
	if q.Label = r.period.from + " to " + r.period.until; q.To != "" {
		kind, name, err := r.target(ctx, q.To)
		q.To = kind + "://" + name
		return err
	}
	return nil
}

// post makes a request that returns the state of the replay, and repeats it after a failover.
func (r *replay) post(ctx context.Context, in any, path ...string) error {
	err := throughFailover(ctx, r.command.ErrOrStderr(), func() error {
		var state api.Replay
		err := r.api(ctx, http.MethodPost, path, nil, in, &state)
		refusal, refused := errors.AsType[*console.Refusal](err)
		if err == nil || refused && json.Unmarshal(refusal.Done, &state) == nil {
			r.state = state
		}
		return err
	})
	if err != nil && ctx.Err() != nil {
		return errInterrupted
	}
	return err
}

func (r *replay) preview(ctx context.Context) error {
	if err := r.post(ctx, r.request, "preview", "replays"); err != nil {
		return err
	}
	if err := presentf(r.command, r.state, "dry run: %s", r.plan("would replay")); err != nil {
		return err
	}
	return r.omissions()
}

// plan describes what the replay has still to do.
func (r *replay) plan(verb string) string {
	s := &r.state
	amount := fmt.Sprintf("%d messages", s.Total)
	if s.Resumed {
		amount = fmt.Sprintf("the last %d of an unfinished replay's %s", max(s.Total-s.Sent-s.Unrouted, 0), amount)
	}
	text := fmt.Sprintf("%s %s of %s to %s, consumed %s", verb, amount, s.Source, s.Target, describePeriod(s.From, s.Until))
	if s.Repeats > 0 {
		text += fmt.Sprintf("; %d copies from earlier replays are left out, because the period has their originals", s.Repeats)
	}
	if s.NewIDs {
		text += "; the copies get new ids"
	}
	if s.Refused > 0 {
		text += fmt.Sprintf("; %d further messages are left out, because their source no longer accepts them", s.Refused)
	}
	switch {
	case s.Creates == "" || s.Sent > 0 || s.Total == 0:
	case strings.Contains(s.Creates, ", "):
		text += fmt.Sprintf("; the replay creates deleted queues again, such as %s", s.Creates)
	default:
		text += fmt.Sprintf("; %s does not exist, so the replay creates it", s.Creates)
	}
	return text
}

// ofPeriod names the period of a replay that has not begun, if the request has one.
func (r *replay) ofPeriod() string {
	if r.request.From.IsZero() {
		return ""
	}
	return " for the period " + describePeriod(r.request.From, r.request.Until)
}

// send requests steps until the replay is done. It prints the progress at most once per second.
func (r *replay) send(ctx context.Context) error {
	for printed, waited := time.Now(), false; !r.state.Done; waited = r.state.Waiting {
		if err := r.post(ctx, nil, "replays", r.state.ID, "continue"); err != nil {
			return err
		}
		switch s := &r.state; {
		case s.Waiting && !waited:
			r.note("%d of %d sent; waiting until %s has space", s.Sent, s.Total, s.Target)
		case !s.Waiting && !s.Done && time.Since(printed) >= time.Second:
			r.note("%d of %d sent", s.Sent, s.Total)
			printed = time.Now()
		}
	}
	return nil
}

// end lets the cluster forget the replay. Until then, a repeated command only reports the result.
func (r *replay) end(ctx context.Context) error {
	if r.state.Total == 0 {
		return nil
	}
	err := throughFailover(ctx, r.command.ErrOrStderr(), func() error {
		return r.api(ctx, http.MethodDelete, []string{"replays", r.state.ID}, nil, nil, nil)
	})
	if refusal, refused := errors.AsType[*console.Refusal](err); err == nil || refused && refusal.Status == http.StatusNotFound {
		return nil // a repeated request finds it gone
	}
	return fmt.Errorf("the replay is complete, but still counts as unfinished: %w", err)
}

// omissions returns an error if the replay lacks a message of its period, or has none.
func (r *replay) omissions() error {
	reasons := slices.Concat(r.state.Gaps, r.state.Omissions)
	if r.state.Unrouted > 0 {
		reasons = append(reasons, fmt.Sprintf("No routing rule of %s selects %d of the messages.", r.state.Target, r.state.Unrouted))
	}
	switch {
	case len(reasons) > 0:
		return errors.New("the replay is incomplete. " + strings.Join(reasons, " "))
	case r.state.Total == 0:
		return errors.New("the history has no matching message that was consumed in this period. It keeps no non-persistent messages, and none that were erased")
	}
	return nil
}

func (r *replay) note(format string, args ...any) {
	fmt.Fprintln(r.command.ErrOrStderr(), printable("quorate: "+fmt.Sprintf(format, args...)))
}
