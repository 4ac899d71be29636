package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
)

func TestNodeDoesNotStartBesideItsStore(t *testing.T) {
	program := os.Args[0]
	os.Args[0] = "activemq"
	defer func() { os.Args[0] = program }()
	storeIn := func(dir, beans string) string {
		return `<beans>` + beans + `<broker><persistenceAdapter><kahaDB directory="` + dir + `"/></persistenceAdapter></broker></beans>`
	}
	configurer := func(file string) string {
		return `<bean class="PropertyPlaceholderConfigurer"><property name="location" value="` + file + `"/></bean>`
	}
	// In each case, the sources select the store in selected, and the node has run with the one in used.
	for name, c := range map[string]struct{ xml, file, variable, used, selected string }{
		"without the file":         {used: "data/store", selected: "mq/data/store"},
		"in the working directory": {file: "mq/conf/activemq.xml", used: "data/store", selected: "mq/data/store"},
		"inside conf":              {xml: storeIn("${activemq.base}/db", ""), file: "a/conf/a.xml", variable: "ACTIVEMQ_HOME=", used: "a/conf/db", selected: "a/db"},
		"in the home directory":    {file: "a/conf/a.xml", variable: "ACTIVEMQ_BASE=ROOT/a", used: "mq/data/store", selected: "a/data/store"},
		"without the options":      {xml: storeIn("${db:old}", ""), file: "mq/conf/activemq.xml", variable: "ACTIVEMQ_OPTS=-Ddb=new", used: "old", selected: "new"},
		"below an empty variable":  {xml: storeIn("db/${activemq.data}/kahadb", "<property-placeholder/>"), used: "db/kahadb", selected: "db/ROOT/mq/data/kahadb"},
		"without the variable":     {xml: storeIn("${dir}", configurer("${app.stage:dev}.properties")), variable: "APP_STAGE=prod", used: "dev", selected: "prod"},
		"of the last configurer":   {xml: storeIn("${dir}", configurer("prod.properties")+configurer("dev.properties")), used: "dev", selected: "prod"},
		"behind a default":         {xml: storeIn("${dir:new}", "<property-placeholder/>"+configurer("dev.properties")), used: "dev", selected: "new"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Chdir(root)
			create := func(name, text string) {
				if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			if c.variable != "ACTIVEMQ_HOME=" {
				create("mq/conf/activemq.xml", cmp.Or(c.xml, "<broker/>"))
			}
			create("a/conf/a.xml", cmp.Or(c.xml, "<broker/>"))
			create("dev.properties", "dir=dev")
			create("prod.properties", "dir=prod")
			inRoot := strings.NewReplacer("ROOT", root).Replace
			used, selected := filepath.Join(root, c.used), filepath.Join(root, inRoot(c.selected))
			expect := func(step, flag, store string, refused bool) *config.Config {
				t.Helper()
				src := config.Sources{File: c.file, Environ: []string{"ACTIVEMQ_HOME=" + filepath.Join(root, "mq"), inRoot(c.variable), "QUORATE_STORE=" + flag}}
				_, refusal := applyInstallation(&src)
				cfg, err := config.Locate(src)
				if err != nil {
					t.Fatal(err)
				}
				if (refusal != nil) != refused || !locatesNode(refusal) || cfg.Store.Dir != store {
					t.Errorf("%s: the store is %s, want %s; refusal: %v", step, cfg.Store.Dir, store, refusal)
				}
				return cfg
			}
			cfg := expect("a new node", "", selected, false)
			create(filepath.Join(used, "IDENTITY"), "")
			expect("a store elsewhere", "", used, true)
			expect("the used store is named", used, used, false)
			expect("the new store is named", selected, selected, false)
			create(filepath.Join(selected, "IDENTITY"), "")
			expect("both stores", "", selected, false)
			create(recordPath(cfg), fmt.Sprintf(`{"Store":%q}`, used))
			expect("the last start has used the other store", "", used, true)
		})
	}
}

func TestMissingFileNamesTheStoreOfTheHomeDirectory(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, name := range []string{"mq/conf/activemq.xml", "mq/data/store/IDENTITY"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("<broker/>"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	src := config.Sources{Environ: []string{"ACTIVEMQ_HOME=" + filepath.Join(root, "mq"), "ACTIVEMQ_BASE=" + filepath.Join(root, "gone")}}
	if _, err := applyInstallation(&src); locatesNode(err) || !strings.Contains(err.Error(), filepath.Join(root, "mq/data/store")) {
		t.Errorf("got %v", err)
	}
}
