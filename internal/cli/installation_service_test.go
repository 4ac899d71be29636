package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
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

// unpackServices creates the files of the services quorate, quorate@a and quorate@new below a root
// directory. The last one has never started.
func unpackServices(t *testing.T) (root string) {
	root = t.TempDir()
	const xml = `<broker dataDirectory="${activemq.data}"/>`
	for name, text := range map[string]string{
		serviceConfig: xml, "/etc/quorate/a/activemq.xml": xml, "/etc/quorate/new/activemq.xml": xml,
		serviceEnvironment: "# a comment\nUNIT=\"quorate\"\n", serviceEnvironment + "-a": "UNIT=quorate-a",
		serviceData + "/x": "", serviceData + "-a/x": "",
	} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(root+name), 0o755), os.WriteFile(root+name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestServiceFileSelectsItsDataAndEnvironment(t *testing.T) {
	root := unpackServices(t)
	for file, unit := range map[string]string{serviceConfig: "quorate", "/etc/quorate/a/activemq.xml": "quorate-a"} {
		src := config.Sources{File: root + file}
		if err := useService(&src); err != nil || variable(src.Environ, "UNIT") != unit || variable(src.Environ, "QUORATE_DATA") != root+"/var/lib/"+unit {
			t.Errorf("%s: %v, %v", file, src.Environ, err)
		}
	}
}

func TestOnlyTheServiceUserStartsItsNodes(t *testing.T) {
	const user = 4711
	root := unpackServices(t)
	if errors.Join(os.Chown(root+serviceData, user, user), os.Chown(root+serviceData+"-a", user, user)) != nil {
		t.Skip("only root changes the owner of a directory")
	}
	for _, c := range []struct {
		instance, data, store string
		refused               bool
	}{
		{"", serviceData, "/store", true},
		{"a", serviceData + "-a", "/store", true},
		{"new", serviceData + "-new", "/store", true},
		{"a", "/data", serviceData + "-a/store", true},
		{"a", "/data", "/store", false},
	} {
		src := config.Sources{File: filepath.Join(root, "etc/quorate", c.instance, "activemq.xml"), Flags: map[string]string{"data": root + c.data, "store": root + c.store}}
		if asRoot, asUser := checkServiceUser(src, 0), checkServiceUser(src, user); (asRoot != nil) != c.refused || asUser != nil {
			t.Errorf("%+v: as root: %v; as the service's user: %v", c, asRoot, asUser)
		}
	}
}

func TestPermissionErrorNamesTheOwner(t *testing.T) {
	dir, owner := t.TempDir(), os.Geteuid()
	err := fmt.Errorf("store: %w", &os.PathError{Op: "open", Path: dir + "/store/LOCK", Err: os.ErrPermission})
	text := explainPermission(err, 4711, true)
	if !strings.Contains(text, fmt.Sprintf("uid 4711, but %s belongs to uid %d", dir, owner)) || !strings.Contains(text, "chown -R 4711") {
		t.Errorf("for another user: %q", text)
	}
	if text := explainPermission(err, owner, true); text != "" {
		t.Errorf("for the owner: %q", text)
	}
}
