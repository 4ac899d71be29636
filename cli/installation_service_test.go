package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/config"
)

func TestStorePlaceMustNotDependOnTheWorkingDirectory(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for dir, refused := range map[string]bool{".": false, "conf": false, "etc/quorate": true} {
		file := filepath.Join(root, dir, "node.xml")
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(`<broker brokerName="b" dataDirectory="data"/>`), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.Load(config.Sources{File: file})
		if err != nil {
			t.Fatal(err)
		}
		if err := checkStorePlace(cfg); (err != nil) != refused {
			t.Errorf("configuration in %s: %v, want refused %t", dir, err, refused)
		}
	}
}
