package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	pprof "github.com/google/pprof/profile"
)

// mergeProfiles combines the profiles in dir into one file for profile-guided optimization.
func mergeProfiles(dir, out string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.pprof"))
	if err != nil {
		return err
	}
	var all []*pprof.Profile
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		p, err := pprof.ParseData(data)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, p)
	}
	merged, err := pprof.Merge(all)
	if err != nil {
		return fmt.Errorf("merge the profiles in %s: %w", dir, err)
	}
	for _, m := range merged.Mapping {
		m.File = filepath.Base(m.File) // the compiler does not need the paths of this machine
	}
	var b bytes.Buffer
	if err := merged.Write(&b); err != nil {
		return err
	}
	return os.WriteFile(out, b.Bytes(), 0o644)
}
