package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// An importReport is the result of quorate import, as --json prints it.
type importReport struct {
	Stores   []importedStore     `json:"stores"`
	Replicas []amqstore.Replica  `json:"replicas"`
	Damage   []content.Damage    `json:"damage"`
	Warnings []string            `json:"warnings"`
	Places   []*migrate.Imported `json:"places"`
	Messages int                 `json:"messages"`
	Imported int                 `json:"imported"`
	Before   int                 `json:"before"`
	Outdated int                 `json:"outdated"`
	Seconds  float64             `json:"seconds"`
	Complete bool                `json:"complete"` // for a dry run, this means that the stores are intact
	Error    string              `json:"error,omitempty"`
	Salvaged []salvagedMessage   `json:"items,omitempty"` // only for store salvage

	began    time.Time
	contents string
	unproven []string // see content.Store.Unproven
}

type importedStore struct {
	Directory string `json:"directory"`
	Format    string `json:"format"`
	Messages  int    `json:"messages"`
}

func newImportReport(source *amqstore.Source, began time.Time) *importReport {
	r := &importReport{began: began, Replicas: append([]amqstore.Replica{}, source.Replicas...), Warnings: append([]string{}, source.Warnings...),
		Damage: []content.Damage{}, Places: []*migrate.Imported{}}
	var queues, subscriptions, branches, jobs, overdue int
	for _, s := range source.Stores {
		r.Stores, r.Damage = append(r.Stores, importedStore{s.Dir, s.Format, s.Messages()}), append(r.Damage, s.Damage...)
		r.unproven = append(r.unproven, s.Unproven...)
		r.Messages, branches, jobs = r.Messages+s.Messages(), branches+len(s.Branches), jobs+len(s.Jobs)
		for _, b := range s.Backlogs {
			if b.Queue != "" {
				queues++
			} else {
				subscriptions++
			}
		}
		for _, j := range s.Jobs {
			if j.Next <= began.UnixMilli() && j.Cron == "" {
				overdue++
			}
		}
	}
	if overdue > 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("overdue scheduled messages, which are delivered right after their import: %d", overdue))
	}
	r.contents = fmt.Sprintf("%s in %s, %s, %s", plural(r.Messages, "message"), plural(queues, "queue"),
		plural(subscriptions, "durable subscription"), plural(branches, "prepared XA transaction"))
	if slices.ContainsFunc(r.Stores, func(s importedStore) bool { return s.Format == "scheduler" }) {
		r.contents += " and " + plural(jobs, "scheduled job")
		if branches > 0 {
			r.Warnings = append(r.Warnings, "ActiveMQ does not store the scheduled sends of prepared XA transactions: if one had any, send them again after its commit")
		}
	} else {
		r.contents += "; no scheduler store was found"
	}
	return r
}

// isSalvage reports whether the store is Quorate's. Its Damage also lists intact directories that were not searched.
func (r *importReport) isSalvage() bool { return len(r.Stores) == 1 && r.Stores[0].Format == "Quorate" }

// printSource prints the replicas and stores that were found, with their warnings and damage.
func (r *importReport) printSource(out io.Writer) error {
	var text strings.Builder
	paint := paintFor(out)
	for _, one := range r.Replicas {
		fmt.Fprintf(&text, "replica %s: log position %d, %s, %s\n", printable(one.Dir), one.End, plural(one.Messages, "message"), printable(one.State))
	}
	for _, s := range r.Stores {
		fmt.Fprintf(&text, "%s store %s: %s\n", s.Format, printable(s.Directory), plural(s.Messages, "message"))
	}
	for _, w := range r.Warnings {
		for line := range strings.SplitSeq("warning: "+w, "\n") {
			fmt.Fprintln(&text, paint.colour(yellow, printable(line)))
		}
	}
	for _, d := range r.Damage {
		label := "damaged: "
		if r.isSalvage() {
			label = "incomplete: "
		}
		fmt.Fprintln(&text, paint.colour(red, printable(label+d.Error())))
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// list fills r.Places with the queues, subscriptions, XA branches and scheduled messages of the
// stores, for a dry run.
func (r *importReport) list(source *amqstore.Source) {
	for _, s := range source.Stores {
		for _, b := range s.Branches {
			r.Places = append(r.Places, &migrate.Imported{Place: b.String(), Messages: len(b.Sends) + len(b.Acks)})
		}
		for _, b := range s.Backlogs {
			r.Places = append(r.Places, &migrate.Imported{Place: b.String(), Messages: len(b.Messages)})
		}
		if len(s.Jobs) > 0 {
			r.Places = append(r.Places, &migrate.Imported{Place: "scheduled messages", Messages: len(s.Jobs)})
		}
	}
}

// conclude adds up the counts in r.Places and sets r.Complete. An import is complete only if every
// message in the stores is accounted for.
func (r *importReport) conclude(dryRun bool) {
	incomplete := 0
	for _, p := range r.Places {
		r.Imported, r.Before, r.Outdated = r.Imported+p.Imported, r.Before+p.Before, r.Outdated+p.Outdated
		if !p.Complete() {
			incomplete++
		}
	}
	switch missing := r.Messages - r.Imported - r.Before - r.Outdated; {
	case r.Error != "":
	case !dryRun && (incomplete > 0 || missing != 0):
		r.Error = fmt.Sprintf("the import is incomplete: %s and %s are missing. Correct the problems above and run the command again",
			plural(incomplete, "destination"), plural(missing, "message"))
	case len(r.Damage) > 0 && r.isSalvage():
		r.Error = `the list may lack messages or include consumed ones: see the lines marked "incomplete"`
	case len(r.Damage) > 0 && dryRun:
		r.Error = "the store is damaged, so the counts cover only its readable part"
	case len(r.Damage) > 0:
		r.Error = "all readable messages are imported. The damaged ranges may have held more messages, or acknowledgements of imported ones"
	case len(r.unproven) > 0:
		r.Error = "pending messages are left out (see the warnings), or ActiveMQ has deleted log files that may have held some, of: " +
			printable(strings.Join(slices.Compact(r.unproven), "; ")) + ". Nothing is missing if their applications had no backlog"
	}
	r.Complete, r.Seconds = r.Error == "", time.Since(r.began).Seconds()
}

// finish prints the result, and returns an error unless it is complete.
func (r *importReport) finish(ctx context.Context, out io.Writer, dryRun bool) (err error) {
	r.conclude(dryRun)
	if hasText := len(r.Places) > 0 || r.Complete; hasText && !wantsJSON(ctx) {
		err = r.printPlaces(out, dryRun)
	}
	if !r.Complete {
		err = errors.Join(err, errors.New(r.Error))
	}
	return err
}

func (r *importReport) printPlaces(out io.Writer, dryRun bool) error {
	head := []string{"DESTINATION", "MESSAGES", "IMPORTED", "IMPORTED BEFORE", ""}
	if dryRun {
		head = head[:2]
	}
	var rows [][]string
	for _, p := range r.Places {
		note := p.Problem
		if p.Outdated > 0 {
			note = fmt.Sprintf("%d not pending in the newer replica", p.Outdated)
		}
		rows = append(rows, []string{p.Place, fmt.Sprint(p.Messages), fmt.Sprint(p.Imported), fmt.Sprint(p.Before), note}[:len(head)])
	}
	if err := printTable(out, head, rows, nil); err != nil {
		return err
	}
	text := "\n" + r.contents + "\n"
	if !dryRun {
		text += fmt.Sprintf("%d imported now, %d imported before, in %.1f s\n", r.Imported, r.Before, r.Seconds)
	}
	if !dryRun && r.Complete && r.Outdated == 0 {
		text += paintFor(out).colour(green, "the import is complete: the broker has confirmed every pending message of these stores") + "\n"
	}
	_, err := io.WriteString(out, text)
	return err
}
