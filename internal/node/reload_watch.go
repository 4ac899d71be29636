package node

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// minCheckPeriod is the shortest time between two checks of the configuration files.
const minCheckPeriod = 100 * time.Millisecond

// watchConfig implements ActiveMQ's runtimeConfigurationPlugin: while the running configuration has
// a checkPeriod, a change of its files starts a reload. watchConfig returns a function that ends the
// watching.
func (n *Node) watchConfig(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		w := configWatch{n: n}
		for n.env.Reload != nil {
			var due <-chan time.Time
			if period := n.running.Load().cfg.CheckPeriod; period > 0 {
				due = time.After(max(period, minCheckPeriod))
			}
			select {
			case <-ctx.Done():
				return
			case <-n.reload.done: // the period may have changed
			case <-due:
				w.poll()
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// A configWatch polls the files of the running configuration.
type configWatch struct {
	n       *Node
	files   platform.WatchedFiles
	lastErr string // last reload error, to report it only once
}

// poll reloads the configuration if its files have changed. A failed reload is retried at the next
// poll, because the cause may be a file that is not watched yet, or this node's role.
func (w *configWatch) poll() {
	n := w.n
	paths := n.running.Load().report.Files()
	if !w.files.Changed(paths) {
		return
	}
	diff, err := n.reloadIf(false, func() bool { return w.files.Still(paths) })
	switch {
	case errors.Is(err, errFilesChanging), err != nil && err.Error() == w.lastErr:
		return
	case err != nil:
		w.lastErr = err.Error()
		n.logFailedReload(err)
	default:
		w.lastErr = ""
		if w.files.Take(); len(diff.Changes) == 0 {
			return
		}
	}
	n.Changed(console.Change{Source: "runtimeConfigurationPlugin", Do: model.ReloadAction, On: n.cfg.Store.MemberName(), Err: err})
}
