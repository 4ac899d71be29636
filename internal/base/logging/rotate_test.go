package logging

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRotate(t *testing.T) {
	const directory = "/" // a directory with this name makes the rename onto it fail
	type files [4]string  // the contents of log, log.1, log.2 and log.3; "" is a missing file
	for _, c := range []struct {
		name          string
		handling      ErrorHandling
		before, after files
		fails         bool
	}{
		{"no files", StopOnError, files{}, files{}, false},
		{"gap", StopOnError, files{"a", "", "c", ""}, files{"", "a", "c", ""}, false},
		{"after a failed attempt", StopOnError, files{"a", "", "b", "c"}, files{"", "a", "b", "c"}, false},
		{"oldest is discarded", StopOnError, files{"a", "b", "c", "d"}, files{"", "a", "b", "c"}, false},
		{"stop", StopOnError, files{"a", "b", "c", directory}, files{"a", "b", "c", ""}, true},
		{"continue", ContinueOnError, files{"a", "b", "c", directory}, files{"", "a", "b", ""}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "log")
			names := files{path, path + ".1", path + ".2", path + ".3"}
			for i, text := range c.before {
				var err error
				if text == directory {
					err = os.Mkdir(names[i], 0o700)
				} else if text != "" {
					err = os.WriteFile(names[i], []byte(text), 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			err := Rotate(path, 3, c.handling)
			var got files
			for i, name := range names {
				b, _ := os.ReadFile(name)
				got[i] = string(b)
			}
			if got != c.after || (err != nil) != c.fails {
				t.Errorf("got %q and error %v, want %q", got, err, c.after)
			}
		})
	}
}
