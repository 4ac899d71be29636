package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

var _ model.Reloader = (*Node)(nil)

// readConfig reads the configuration from the sources that the node was started with.
func (n *Node) readConfig() (*config.Config, error) {
	if n.env.Reload == nil {
		return nil, errors.New("this node was started without a source for its configuration")
	}
	n.reload.reading.Lock()
	defer n.reload.reading.Unlock()
	return n.env.Reload()
}

// A candidate is a valid configuration that is not in effect yet.
type candidate struct {
	*running
	diff  console.ConfigDiff
	level slog.Level
}

// readCandidate reads the configuration, and compares it with the running one.
func (n *Node) readCandidate() (*candidate, error) {
	cfg, err := n.readConfig()
	if err != nil {
		return nil, err
	}
	messaging, err := Messaging(cfg)
	if err != nil {
		return nil, err
	}
	old := n.running.Load()
	c := &candidate{running: &running{cfg: cfg, report: cfg.Report(), messaging: old.messaging}}
	c.messaging.Policies, c.messaging.Virtual, c.messaging.Destinations = messaging.Policies, messaging.Virtual, messaging.Destinations
	c.messaging.Rates = messaging.Rates
	if err := c.level.UnmarshalText([]byte(cfg.Log.Level)); err != nil {
		return nil, err
	}
	c.diff = console.ConfigDiff{Node: n.cfg.Store.MemberName(), File: cfg.File, Changes: []console.ConfigChange{}, Warnings: newWarnings(old.cfg.Report(), c.report)}
	for _, x := range config.Diff(old.cfg, cfg) {
		if x.Setting == "log.level" && n.env.LogLevel == nil {
			x.Effect = config.Restart
		}
		c.diff.Changes = append(c.diff.Changes, console.ConfigChange{Action: string(x.Action), Element: x.Element, Setting: x.Setting, Old: x.Old, New: x.New, Effect: string(x.Effect)})
		c.diff.Restart = c.diff.Restart || x.Effect == config.Restart
	}
	if removed := n.jolokiaChanges(cfg, config.Restart); removed != nil {
		c.diff.Changes, c.diff.Restart = append(c.diff.Changes, removed...), true
	}
	c.diff.Drops = n.drops(c.dropSettings())
	if len(c.diff.Changes) > 0 {
		c.diff.Destinations = destinationChanges(&old.messaging, &c.messaging, n.knownDestinations())
	}
	return c, nil
}

// newWarnings returns the warnings of next that old does not have.
func newWarnings(old, next *config.Report) (texts []string) {
	known := map[[2]string]bool{}
	for _, f := range old.Warnings() {
		known[[2]string{f.What, f.Reason}] = true
	}
	for _, f := range next.Warnings() {
		if !known[[2]string{f.What, f.Reason}] {
			texts = append(texts, next.Text(f))
		}
	}
	return texts
}

// passTo passes the candidate's rules to a method of the broker, if this node is the master. If the
// broker cannot apply the rules during this term, passTo marks the candidate as needing a restart.
func (c *candidate) passTo(n *Node, method func(*master.Broker, master.Rules) error) error {
	b, err := n.masterBroker()
	if err == nil {
		err = method(b, master.Rules{Policies: c.messaging.Policies, Virtual: c.messaging.Virtual, Destinations: c.messaging.Destinations, Rates: c.messaging.Rates})
	}
	if e, ok := errors.AsType[*master.PriorityError](err); ok {
		c.refuse("prioritizedMessages", e)
		return nil
	}
	if err != nil && broker.KindOf(err) == broker.KindInUse {
		c.refuse("virtual topics", err)
		return nil
	}
	if errors.Is(err, console.ErrNotMaster) || err != nil && broker.KindOf(err) == broker.KindNotMaster {
		return nil // the next promotion uses the running configuration
	}
	return err
}

// refuse marks the changes of a setting as needing a restart.
func (c *candidate) refuse(setting string, e error) {
	c.diff.Restart = true
	listed := false
	for i := range c.diff.Changes {
		if x := &c.diff.Changes[i]; x.Setting == setting {
			x.Effect, x.Reason, listed = string(config.Restart), e.Error(), true
		}
	}
	if !listed { // an added or removed element has changed the setting
		c.diff.Changes = append(c.diff.Changes, console.ConfigChange{Action: string(config.Changed), Setting: setting, Effect: string(config.Restart), Reason: e.Error()})
	}
}

// DiffConfig implements model.Reloader.
func (n *Node) DiffConfig() (console.ConfigDiff, error) {
	n.reload.serial.Lock()
	defer n.reload.serial.Unlock()
	c, err := n.readCandidate()
	if err == nil && !c.diff.Restart {
		err = cmp.Or(n.checkAccess(c.cfg), c.passTo(n, (*master.Broker).CheckReload))
	}
	if err != nil {
		return console.ConfigDiff{}, fmt.Errorf("cannot load the configuration: %w", err)
	}
	c.diff.Changes = append(c.diff.Changes, n.accessChanges(c.cfg)...)
	return c.diff, nil
}

// ReloadConfig implements model.Reloader. It works in every role.
func (n *Node) ReloadConfig() (console.ConfigDiff, error) { return n.reloadConfig(false) }

// ForceReloadConfig is ReloadConfig, even if the changes drop pending messages.
func (n *Node) ForceReloadConfig() (console.ConfigDiff, error) { return n.reloadConfig(true) }

func (n *Node) reloadConfig(force bool) (console.ConfigDiff, error) {
	diff, err := n.reloadIf(force, func() bool { return true })
	if err != nil {
		n.logFailedReload(err)
		return diff, fmt.Errorf("the running configuration remains in effect: %w", err)
	}
	return diff, nil
}

func (n *Node) logFailedReload(err error) {
	n.log.Error("Cannot reload the configuration: the running configuration remains in effect", "error", err)
}

// errDrops has no counts, so that the file watcher reports it only once.
var errDrops = errors.New("lower limits or changed routes would drop pending messages: 'quorate config diff' lists them, and 'quorate config reload --force' drops them")

// errFilesChanging is returned if the files changed while they were being read.
var errFilesChanging = errors.New("the files are being changed")

// reloadIf reads the configuration and applies it, provided that unchanged reports true after the
// reading.
func (n *Node) reloadIf(force bool, unchanged func() bool) (console.ConfigDiff, error) {
	n.reload.serial.Lock()
	defer n.reload.serial.Unlock()
	applyAccess, resume := n.pauseAccess()
	c, err := n.readCandidate()
	if !unchanged() {
		err = errFilesChanging
	}
	var access []console.ConfigChange
	if err == nil && !c.diff.Restart {
		err = c.passTo(n, (*master.Broker).CheckReload)
	}
	switch {
	case err != nil, c.diff.Restart:
	case !force && len(c.diff.Drops) > 0:
		err = errDrops
	default:
		access, err = applyAccess(c.cfg) // first, because the new routes may rely on the new permissions
	}
	if resume(); err == nil {
		err = n.apply(c, force)
	}
	if err != nil {
		return console.ConfigDiff{}, err
	}
	n.logReload(c)
	c.diff.Changes = append(c.diff.Changes, access...)
	select {
	case n.reload.done <- struct{}{}:
	default:
	}
	return c.diff, nil
}

// apply puts a candidate into effect. Only the first step can fail, so an error means that nothing
// has changed.
func (n *Node) apply(c *candidate, force bool) error {
	n.reload.promotion.Lock()
	defer n.reload.promotion.Unlock()
	c.diff.Drops = n.drops(c.dropSettings()) // a promotion may have imported messages
	if len(c.diff.Drops) > 0 && !c.diff.Restart && !force {
		return errDrops
	}
	if !c.diff.Restart && len(c.diff.Changes) > 0 {
		if err := c.passTo(n, (*master.Broker).Reload); err != nil {
			return err
		}
	}
	if c.diff.Restart {
		return fmt.Errorf("these changes need a restart: %s", describeChanges(c.diff.Changes, func(x console.ConfigChange) bool { return x.Effect == string(config.Restart) }))
	}
	n.running.Store(c.running)
	n.fingerprint.update(c.cfg.Fingerprints())
	n.mu.Lock()
	networks := n.mu.networks
	n.mu.Unlock()
	if networks != nil {
		networks.Update(networkConnectors(c.cfg, n.log))
	}
	return nil
}

// logReload logs the applied changes and sets the log level. The lines appear if either the old or
// the new level includes them.
func (n *Node) logReload(c *candidate) {
	if level := n.env.LogLevel; level != nil {
		level.Set(min(level.Level(), c.level))
		defer level.Set(c.level)
	}
	for _, text := range c.diff.Warnings {
		n.log.Warn(text)
	}
	if len(c.diff.Changes) > 0 {
		n.log.Info("Reloaded the configuration: " + describeChanges(c.diff.Changes, func(console.ConfigChange) bool { return true }))
	}
}

// describeChanges lists the first of the changes that include selects.
func describeChanges(changes []console.ConfigChange, include func(console.ConfigChange) bool) string {
	const most = 10
	var texts []string
	for _, c := range changes {
		if text := c.String(); include(c) {
			if c.Reason != "" {
				text += " (" + c.Reason + ")"
			}
			texts = append(texts, text)
		}
	}
	if len(texts) > most {
		texts = append(texts[:most], fmt.Sprintf("and %d more", len(texts)-most))
	}
	return strings.Join(texts, "; ")
}
