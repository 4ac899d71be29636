package config

import (
	"path/filepath"
	"strings"
	"testing"
)

// The expected values are those of Spring 6.1.
func TestSpringEnvironmentFindsVariables(t *testing.T) {
	gate := func(open string) string {
		return `<simpleAuthenticationPlugin id="gate" anonymousAccessAllowed="` + open + `"/>`
	}
	profiles := gate("true") + `<beans profile="prod">` + gate("false") + `</beans>`
	for _, c := range []struct{ variable, beans string }{
		{"spring_profiles_active=prod", profiles},
		{"SPRING_PROFILES_DEFAULT=prod", profiles},
		{"APP_STAGE=dev", `<import resource="${app.stage:prod}.xml"/>`}, // ActiveMQ 5.15 resolves imports itself
		{"APP_STAGE=prod", `<bean class="PropertyPlaceholderConfigurer"><property name="location" value="${app.stage:dev}.properties"/></bean>` + gate("${open}")},
		{"APP_OPEN=false", gate("#{environment['app.open'] ?: 'true'}")},
	} {
		write(t, map[string]string{
			"a.xml":   `<beans><broker plugins="#gate"/>` + c.beans + `</beans>`,
			"dev.xml": gate("true"), "prod.xml": gate("false"), "dev.properties": "open=true", "prod.properties": "open=false",
		})
		if cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{c.variable}}); err != nil || cfg.Access.Open() {
			t.Errorf("%+v: the variable is ignored: %v", c, err)
		}
	}
}

// Package home passes an empty ACTIVEMQ_DATA unless the user sets that variable.
func TestEmptyDataVariable(t *testing.T) {
	for store, want := range map[string]string{"none": "db/base/data/kahadb", "db/kahadb/IDENTITY": "db/kahadb"} {
		write(t, map[string]string{store: "", // db stands for the root directory
			"a.xml": `<beans><property-placeholder/><broker><persistenceAdapter><kahaDB directory="db/${activemq.data}/kahadb"/></persistenceAdapter></broker></beans>`})
		cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"ACTIVEMQ_BASE=base", "ACTIVEMQ_DATA="}})
		if err != nil {
			t.Fatal(err)
		}
		if want, _ = filepath.Abs(want); cfg.Store.Dir != want {
			t.Errorf("the store is %s, want %s", cfg.Store.Dir, want)
		}
	}
}

// Release 0.3 ignores APP_STAGE here, and so has its store in dev.
func TestVariableLeavesNoStoreBehind(t *testing.T) {
	for _, c := range []struct {
		stores, option string
		refused        bool
	}{{"dev", "", true}, {"dev", "-Dapp.stage=prod", false}, {"dev prod", "", false}, {"", "", false}} {
		files := map[string]string{"dev.properties": "dir=dev", "prod.properties": "dir=prod",
			"a.xml": `<beans><bean class="PropertyPlaceholderConfigurer"><property name="location" value="${app.stage:dev}.properties"/></bean>` +
				`<broker><persistenceAdapter><kahaDB directory="${dir}"/></persistenceAdapter></broker></beans>`}
		for dir := range strings.FieldsSeq(c.stores) {
			files[dir+"/IDENTITY"] = ""
		}
		write(t, files)
		cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"APP_STAGE=prod"}, Options: strings.Fields(c.option)})
		if (err != nil) != c.refused || err == nil && filepath.Base(cfg.Store.Dir) != "prod" {
			t.Errorf("%+v: wrong store or verdict: %v", c, err)
		}
	}
}
