package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/replica"
)

// storeIn returns the store's directory: dir itself, or the only one with a store in it.
func storeIn(dir string) (string, error) {
	if exists(filepath.Join(dir, logDirectory)) || exists(filepath.Join(freshOf(dir), replica.Unfinished)) {
		return dir, nil
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var found []string
	for _, n := range names {
		path := filepath.Join(dir, n.Name())
		if store, fresh := strings.CutSuffix(path, freshSuffix); fresh && marked(path) == ready && vacated(store) {
			found = append(found, store) // the command was interrupted between two names
		} else if !isAside(path) && exists(filepath.Join(path, logDirectory)) {
			found = append(found, path)
		}
	}
	if len(found) != 1 {
		return "", withImportHint(fmt.Errorf("%s is not the directory of a store, and there are %d in it: name that of the store", dir, len(found)), dir)
	}
	return found[0], nil
}
