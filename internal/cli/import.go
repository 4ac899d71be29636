package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/migrate"
	"github.com/quorate/quorate/internal/migrate/amqstore"
)

// A storeImport holds the flags and the state of one run of the import command. It embeds a
// migration to share its code for the target broker and for progress output.
type storeImport struct {
	*migration
	logDirectory             string
	salvage, merge, doubtful bool
}

func importCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "import DIRECTORY...",
		Short: "Import the messages of a stopped ActiveMQ from its files",
		Long: `Reads the store of a stopped ActiveMQ and sends its queues, durable subscriptions,
scheduled messages and prepared XA branches to a running broker. It reads LevelDB,
replicated LevelDB, KahaDB, mKahaDB and the scheduler's store, and never changes them.

DIRECTORY is ActiveMQ's data directory or a store inside it. Name all replicas of a
replicated LevelDB: the command compares them and imports the newest.

The broker records each imported message. After an interruption the same command
continues, and another run or another replica creates no duplicates. The exit status
is 0 only if the stores are intact and the broker has confirmed every message.

  quorate import /opt/activemq/data --dry-run     list the contents
  quorate import /opt/activemq/data               into the node of this machine
  quorate import mq1/data mq2/data mq3/data --to 'failover:(tcp://a:61616,tcp://b:61616,tcp://c:61616)'

If Quorate was started in ActiveMQ's store directory, do not delete that directory afterwards.
LOCK, log and store belong to Quorate. Only these entries belong to ActiveMQ:
  LevelDB    store-version.txt, nodeid.txt, lock, stash, *.index, 0*.log, 0*.log.crc32
  KahaDB     db.data, db.redo, db.free, db-*.log, lock
  mKahaDB    txStore, lock, and each directory that contains a db.data
  Scheduler  BROKERNAME/scheduler in the data directory`,
		Args: cobra.MinimumNArgs(1),
	}
	im := &storeImport{migration: &migration{from: &traffic{}, to: &traffic{}, sockets: localSocketsOf(c), moved: map[string]int{}}}
	f := c.Flags()
	f.StringVar(&im.to.url, "to", "", "`URL` of the broker; the default is the cluster of this machine's node")
	f.StringVar(&im.to.user, "to-user", "", "user name at the broker")
	f.StringVar(&im.to.password, "to-password", "", "password at the broker")
	f.StringVar(&im.to.tokenFile, "to-token-file", "", "`file` with an OAuth 2 token for the broker")
	f.StringVar(&im.logDirectory, "log-directory", "", "directory of the log files of a LevelDB store, if ActiveMQ was configured with logDirectory")
	f.BoolVar(&im.dryRun, "dry-run", false, "only list the contents; no broker is needed")
	f.BoolVar(&im.salvage, "salvage", false, "import the readable messages of a damaged store")
	f.BoolVar(&im.merge, "merge", false, "import a replica or a backup even if a newer copy of the store was imported before, the backlog of a bridge that may lead to the target, and scheduled messages that could miss a recipient")
	f.BoolVar(&im.doubtful, "doubtful", false, "also import the messages that LevelDB has skipped or KahaDB has dropped, and that may have been consumed")
	f.BoolVarP(&im.from.quiet, "quiet", "q", false, "print no progress")
	c.RunE = func(c *cobra.Command, dirs []string) error {
		im.from.out = c.OutOrStdout()
		im.from.paint = paintFor(im.from.out)
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		context.AfterFunc(ctx, stop) // a second Ctrl-C ends the process
		// The heap is mostly tables without pointers, so frequent collections are cheap.
		defer debug.SetGCPercent(debug.SetGCPercent(50))
		err := im.importFrom(ctx, c.OutOrStdout(), dirs)
		if err != nil && ctx.Err() != nil {
			im.from.println("interrupted: run the same command again to continue")
			return printedError{"interrupted: run the same command again to continue", exitInterrupted}
		}
		return err
	}
	return c
}

func (im *storeImport) importFrom(ctx context.Context, out io.Writer, dirs []string) error {
	began := time.Now()
	source, err := im.read(ctx, dirs)
	if err != nil {
		return err
	}
	defer source.Close()
	r := newImportReport(source, began)
	if setResult(ctx, r); !wantsJSON(ctx) {
		if err := r.printSource(out); err != nil {
			return err
		}
	}
	switch {
	case im.dryRun:
		r.list(source)
	case len(r.Damage) > 0 && !im.salvage:
		r.Error = "nothing was imported, because the store is damaged. Use an intact replica or backup, or pass --salvage to import the readable messages"
	default:
		im.total = r.Messages
		if err := im.send(ctx, source, r); err != nil {
			r.Error = err.Error()
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.finish(ctx, out, im.dryRun)
}

// during prints progress every second while work runs.
func (im *storeImport) during(ctx context.Context, line func(seconds float64) string, work func()) {
	ctx, done := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { im.from.progress(ctx, line) })
	work()
	done()
	reporter.Wait()
}

func (im *storeImport) current() string {
	im.mu.Lock()
	defer im.mu.Unlock()
	return printable(im.currentPlace)
}

func (im *storeImport) read(ctx context.Context, dirs []string) (source *amqstore.Source, err error) {
	im.during(ctx, func(float64) string { return "reading and verifying " + im.current() }, func() {
		source, err = amqstore.Open(ctx, dirs, amqstore.Options{LogDirectory: im.logDirectory, Skipped: true, Doubtful: im.doubtful, Reading: func(dir string) { im.count(dir, 0, 0) }})
	})
	return source, err
}

func (im *storeImport) send(ctx context.Context, source *amqstore.Source, r *importReport) (err error) {
	if im.to.url == "" {
		if im.to.url, err = im.localClusterURL(ctx); err != nil {
			return fmt.Errorf("the import needs a running broker: start the node of this machine, or pass --to with an OpenWire URL (%w)", err)
		}
	}
	if err := im.to.loadCredentials(); err != nil {
		return err
	}
	o := migrate.ImportOptions{
		To: migrate.Broker{URL: im.to.url, User: im.to.user, Password: im.to.password, TLS: im.to.tls}, Stores: source.Stores, Merge: im.merge,
		Progress: func(place string, messages int) { im.count(place, messages, 0) },
		Say: func(text string) {
			r.Warnings = append(r.Warnings, text)
			im.from.println(im.from.paint.colour(yellow, printable(withTrustHint(text))))
		},
	}
	const connecting = "connecting to the broker"
	im.count(connecting, 0, 0)
	last := 0
	im.during(ctx, func(seconds float64) string {
		n := im.sum()
		if n == last && im.current() != connecting {
			return fmt.Sprintf("%d of %d messages, waiting for the broker; if its store or a queue is full, its log names the limit", n, im.total)
		}
		rate := float64(max(n-last, 0)) / seconds
		last = n
		return fmt.Sprintf("%d of %d messages, %.0f/s, %s", n, im.total, rate, im.current())
	}, func() { r.Places, err = migrate.Import(ctx, o) })
	if err != nil && !errors.Is(err, migrate.ErrLedgerLost) {
		return errors.Join(err, errors.New("the import is incomplete. Running it again creates no duplicates"))
	}
	return err
}
