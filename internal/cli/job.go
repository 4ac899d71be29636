package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
)

func jobCommand() *cobra.Command {
	c := &cobra.Command{Use: "job", Short: "List, remove or reschedule scheduled messages"}
	c.AddCommand(jobListCommand(), jobRemoveCommand(), jobMoveCommand())
	return c
}

func jobListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List scheduled messages by delivery time", Args: cobra.NoArgs}
	l := listingOf(c)
	limit := c.Flags().Int("count", 100, "maximum number of messages to list; 0 lists all")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return l.show(c, func(context.Context) ([]console.Job, error) { return l.jobs(c, *limit) }, jobTable.print)
	}
	return c
}

// jobs fetches up to limit scheduled messages, page by page. A limit of 0 fetches all.
func (s *sockets) jobs(c *cobra.Command, limit int) ([]console.Job, error) {
	all, after, listed := []console.Job{}, console.JobPlace{}, map[uint64]bool{}
	for {
		query := url.Values{"limit": {"1000"}, "due": {strconv.FormatInt(after.Due, 10)}, "id": {strconv.FormatUint(after.ID, 10)}}
		var page []console.Job
		if err := s.api(c.Context(), http.MethodGet, []string{"scheduled"}, query, nil, &page); err != nil {
			return nil, err
		}
		for _, j := range page {
			if !listed[j.ID] { // a repeating job moves to a later page when it fires
				all, listed[j.ID] = append(all, j), true
			}
		}
		if limit > 0 && len(all) > limit {
			noteTruncated(c, limit)
			return all[:limit], nil
		}
		if len(page) == 0 {
			return all, nil
		}
		after = page[len(page)-1].JobPlace
	}
}

var jobTable = table[console.Job]{headings: []string{"JOB", "DUE", "DESTINATION", "SIZE", "REPEATS"}, row: jobRow}

func jobRow(j console.Job) []string {
	repeated := ""
	switch {
	case j.Cron != "":
		repeated = "cron " + j.Cron
	case j.Left < 0:
		repeated = "every " + j.Period
	case j.Left > 0:
		repeated = fmt.Sprintf("%d more, every %s", j.Left, j.Period)
	}
	return []string{j.Name, j.At.Local().Format(time.DateTime), j.Destination, size(int64(j.Bytes)), repeated}
}

func jobRemoveCommand() *cobra.Command {
	c := &cobra.Command{Use: "remove JOB", Short: "Remove a scheduled message", Args: cobra.ExactArgs(1)}
	s := reviewOf(c, true)
	c.RunE = func(c *cobra.Command, args []string) error {
		return s.run(c, request{method: http.MethodDelete, path: []string{"scheduled", args[0]}}, &change{ID: args[0]}, func() string {
			return "removed " + args[0]
		})
	}
	return c
}

func jobMoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "move JOB TIME",
		Short: "Change the delivery time of a scheduled message",
		Long:  "Changes the delivery time of a scheduled message. TIME is a local time such as 2026-12-24 18:00\nor 18:00, a time with an offset such as 2026-12-24T18:00:00+01:00, or a duration from now\nsuch as 90m.",
		Args:  cobra.RangeArgs(2, 3),
	}
	s := socketsOf(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		at, err := parseTime(strings.Join(args[1:], " "), time.Now())
		if err != nil {
			return usageError{err}
		}
		result := struct {
			change
			api.Rescheduled
		}{ID: args[0], At: at}
		if err := s.api(c.Context(), http.MethodPut, []string{"scheduled", args[0]}, nil, api.Time{At: at}, &result.Rescheduled); err != nil {
			return err
		}
		result.undoing = undoWith(c, "job move", []string{args[0], result.Previous.Format(time.RFC3339Nano)})
		return presentChange(c, result, "moved %s to %s", args[0], at.Format(time.RFC3339))
	}
	return c
}
