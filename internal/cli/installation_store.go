package cli

import (
	"fmt"
	"path/filepath"

	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/config"
)

// checkNoStoreElsewhere keeps a node from starting empty beside its store. It returns an error if one of the other
// sources has the store that the node seems to have used, and then changes src to those sources.
func checkNoStoreElsewhere(src *config.Sources, others []config.Sources) error {
	cfg, err := config.Locate(*src)
	if err != nil {
		return nil // the caller reports the error when it reads the configuration
	}
	for _, other := range others {
		found, err := config.Locate(other)
		if err != nil || !isStore(found.Store.Dir) || isSameFile(found.Store.Dir, cfg.Store.Dir) {
			continue
		}
		if !isStore(cfg.Store.Dir) || lastStart(cfg).Store == found.Store.Dir {
			*src = other
			return runningNodeError{fmt.Errorf("the configuration selects the store in %[1]s, but this node seems to have its messages in %[2]s: "+
				"stop the node and move that store to %[1]s, or select one of the two with --store or QUORATE_STORE", cfg.Store.Dir, found.Store.Dir)}
		}
	}
	return nil
}

// otherSources returns the sources with which a node may have run instead of selected, which completeSources has made of given.
func otherSources(given, selected config.Sources, h *home.Home) (all []config.Sources) {
	add := func(src config.Sources) { all = append(append(all, src), config.OtherReadings(src)...) }
	all = config.OtherReadings(selected)
	if selected.File == "" || given.File == "" && inImage(&given) {
		return all
	}
	plain := given // without the installation's directories, and without its file unless that is named
	if given.File != "" {
		plain.File = selected.File
	}
	if given.File == "" || asActiveMQ() || isSameFile(h.Config, config.FilePath(selected.File)) {
		withOptions := plain
		withOptions.Options = h.Options
		add(withOptions)
		add(plain)
	}
	for other := h.Other; other != nil; other = other.Other {
		src := given
		if _, err := completeSources(&src, other, nil); err == nil {
			add(src)
		}
	}
	return all
}

// hasStore reports whether a node with this configuration has run before.
func hasStore(src *config.Sources) bool {
	cfg, err := config.Locate(*src)
	return err == nil && isStore(cfg.Store.Dir)
}

func isStore(dir string) bool { return exists(filepath.Join(dir, "IDENTITY")) }
