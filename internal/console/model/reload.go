package model

import (
	"errors"

	"github.com/quorate/quorate/internal/console"
)

// A Reloader is a Node that can read its configuration again while it runs.
type Reloader interface {
	// DiffConfig compares the configuration files with the running configuration.
	DiffConfig() (console.ConfigDiff, error)
	// ReloadConfig applies all changes of the configuration files, or none if it returns an error.
	// Logins and permissions are applied last, and their failure does not undo the other changes.
	ReloadConfig() (console.ConfigDiff, error)
}

// ReloadAction is the action of a reload in the audit log.
const ReloadAction = "reload the configuration"

var errNoReload = errors.New("this node cannot reload its configuration")

// DiffConfig returns the changes that ReloadConfig would apply to this node.
func (s *Session) DiffConfig() (console.ConfigDiff, error) {
	if err := s.May(Admin, "compare the configuration"); err != nil {
		return console.ConfigDiff{}, err
	}
	r, ok := s.Node.(Reloader)
	if !ok {
		return console.ConfigDiff{}, errNoReload
	}
	return r.DiffConfig()
}

// ReloadConfig applies the configuration files to this node, and returns the changes.
func (s *Session) ReloadConfig() (diff console.ConfigDiff, err error) { return s.reload(false) }

// ForceReloadConfig is ReloadConfig, even if the changes drop pending messages.
func (s *Session) ForceReloadConfig() (console.ConfigDiff, error) { return s.reload(true) }

type forcedReloader interface {
	ForceReloadConfig() (console.ConfigDiff, error)
}

func (s *Session) reload(force bool) (diff console.ConfigDiff, err error) {
	err = s.change(Admin, ReloadAction, s.Status().Node+forceMark(force), func() (err error) {
		r, ok := s.Node.(Reloader)
		if !ok {
			return errNoReload
		}
		reload := r.ReloadConfig
		if forced, ok := r.(forcedReloader); ok && force {
			reload = forced.ForceReloadConfig
		}
		diff, err = reload()
		return err
	})
	return diff, err
}
