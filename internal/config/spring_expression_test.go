package config

import (
	"os"
	"strings"
	"testing"
)

// Spring expressions can read variables and properties.
func TestExpressions(t *testing.T) {
	write(t, map[string]string{"conf/depot.properties": "port=7001\nname=harbour"})
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"mq-#{systemEnvironment['SITE']}":                                                    "mq-east",
		"#{systemEnvironment.SITE}":                                                          "east",
		"#{ systemEnvironment['NONE'] ?: 'a''b' }":                                           "a'b",
		"#{systemEnvironment['NONE'] != null ? systemEnvironment['NONE'] : 'west'}":          "west",
		"#{systemEnvironment['SITE'] == null ? 'west' : 'not ' + systemEnvironment['SITE']}": "not east",
		"#{systemProperties['site.name']}":                                                   "defined",
		"#{environment.getProperty('none', 'other')}":                                        "other",
		"#{T(java.lang.System).getenv('SITE')}":                                              "east",
		"#{T(java.net.InetAddress).getLocalHost().getHostName()}":                            host,
		"#{depot['name']}-#{depot.port}":                                                     "harbour-7001",
		"#{'${site.name}'}":                                                                  "defined",
		"${NONE:#{systemEnvironment['SITE']}}":                                               "east",
		"${SITE:#{systemEnvironment['NONE']}}":                                               "east",
		"#{systemEnvironment['NONE']}":                                                       `refused: "NONE" is not defined`,
		"#{1+1}":                                                                             "refused: is not supported",
		"#{(systemEnvironment['NONE'] ?: 1) + 1}":                                            "refused: is not supported",
		"#{'mq' + 1 + 1}":                                                                    "mq11",
		"#{depot.port + 1}":                                                                  "70011",
		"#{depot.port.length()}":                                                             "refused: is not supported",
		"#{systemEnvironment.containsKey('SITE')}":                                           "refused: is not supported",
		"#{(((((((((((((((((((1)))))))))))))))))))}":                                         "refused: is not supported",
	} {
		doc := `<beans><properties id="depot" location="classpath:depot.properties"/><broker brokerName="` + text + `"/></beans>`
		if err := os.WriteFile("conf/activemq.xml", []byte(doc), 0o644); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := Load(Sources{File: "conf/activemq.xml", Environ: []string{"SITE=east"}, Options: []string{"-Dsite.name=defined"}})
		if part, refused := strings.CutPrefix(want, "refused: "); refused {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%s: got %v, want %q", text, err, part)
			}
		} else if err != nil || cfg.BrokerName != want {
			t.Errorf("%s: got %+v, %v; want %q", text, cfg, err, want)
		}
	}
}

// TestPropertiesInXML reads a Java property file in XML format.
func TestPropertiesInXML(t *testing.T) {
	write(t, map[string]string{
		"conf/depot.xml": `<?xml version="1.0" encoding="UTF-8" standalone="no"?>
			<!DOCTYPE properties SYSTEM "http://java.sun.com/dtd/properties.dtd">
			<properties><comment>where it stands</comment><entry key="broker.name">a &amp; b</entry></properties>`,
		"conf/activemq.xml": `<beans><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="location" value="classpath:depot.xml"/></bean>
			<broker brokerName="${broker.name}"/></beans>`,
	})
	if cfg, _, err := Load(Sources{File: "conf/activemq.xml"}); err != nil || cfg.BrokerName != "a & b" {
		t.Errorf("got %+v, %v", cfg, err)
	}
}
