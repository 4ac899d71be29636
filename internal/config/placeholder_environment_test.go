package config

import (
	"path/filepath"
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
	write(t, map[string]string{"a.xml": `<beans><property-placeholder/><broker><persistenceAdapter><kahaDB directory="${activemq.data}/kahadb"/></persistenceAdapter></broker></beans>`})
	cfg, _, err := Load(Sources{File: "a.xml", Environ: []string{"ACTIVEMQ_BASE=base", "ACTIVEMQ_DATA="}})
	if err != nil {
		t.Fatal(err)
	}
	if want, _ := filepath.Abs("base/data/kahadb"); cfg.Store.Dir != want {
		t.Errorf("the store is %s, want %s", cfg.Store.Dir, want)
	}
}
