package config

import (
	"errors"
	"os"
	"strings"
	"testing"
)

const springBeans = `<beans xmlns="http://www.springframework.org/schema/beans">`

// A configuration may span several files, as in ActiveMQ. Each setting records the file that it
// came from.
func TestImports(t *testing.T) {
	write(t, map[string]string{
		"conf/activemq.xml": springBeans + `
			<import resource="names.xml"/><import resource="classpath:parts/policies.xml"/><import resource="jetty.xml"/>
			<broker brokerName="${depot}" destinationPolicy="#limits"><transportConnectors><transportConnector uri="stomp://:1"/></transportConnectors></broker></beans>`,
		"conf/names.xml":          springBeans + `<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"><property name="location" value="depot.properties"/></bean></beans>`,
		"conf/depot.properties":   "depot=harbour",
		"conf/parts/policies.xml": springBeans + "\n<import resource=\"../more.xml\"/>\n<policyMap id=\"limits\"><policyEntries>\n<policyEntry queue=\"a\" queuePrefetch=\"7\"/>\n</policyEntries></policyMap></beans>",
		"conf/more.xml":           springBeans + `<bean id="other" class="org.example.Other"/></beans>`,
	})
	cfg, report, err := Load(Sources{File: "conf/activemq.xml"})
	if err != nil {
		t.Fatal(err)
	}
	if p := cfg.Messaging.Policies.Entries; cfg.BrokerName != "harbour" || len(p) != 1 || p[0].Policy.QueuePrefetch != 7 || p[0].At != "policies.xml:4" {
		t.Errorf("got %q and %+v at %s", cfg.BrokerName, p, p[0].At)
	}
	var ignored []string
	for _, f := range report.Findings {
		if f.Verdict == Ignored {
			ignored = append(ignored, report.Text(f))
		}
	}
	if got := strings.Join(ignored, "\n"); got != `activemq.xml:2: ignored: <import resource="jetty.xml">: not read: open conf/jetty.xml: no such file or directory` {
		t.Errorf("ignored:\n%s", got)
	}
}

// TestBrokerElsewhere checks that the broker is found wherever Spring finds it, and that the error
// explains why it is not found.
func TestBrokerElsewhere(t *testing.T) {
	write(t, map[string]string{
		"imported.xml": springBeans + `<import resource="file:broker.xml"/></beans>`,
		"broker.xml":   springBeans + `<broker brokerName="a"/></beans>`,
		"circle.xml":   springBeans + `<import resource="circle.xml"/><broker brokerName="a"/></beans>`,
		"missing.xml":  springBeans + "\n" + `<import resource="nowhere.xml"/></beans>`,
		"profiles.xml": springBeans + `<beans profile="test"><broker brokerName="a"/></beans><beans profile="!test"><broker brokerName="b"/></beans></beans>`,
		"live.xml":     springBeans + `<beans profile="live"><broker brokerName="a"/></beans></beans>`,
		"nested.xml":   springBeans + `<beans><broker brokerName="a"/></beans></beans>`,
		"bean.xml":     springBeans + `<bean class="org.apache.activemq.broker.BrokerService"/></beans>`,
	})
	for file, want := range map[string]string{
		"imported.xml": "a", "profiles.xml": "b", "profiles.xml test": "a", "live.xml live": "a", "nested.xml": "a",
		"circle.xml": "error: a second broker", "missing.xml": "error: line 2 imports nowhere.xml", "live.xml": "error: -Dspring.profiles.active=live", "bean.xml": "error: as <broker>",
	} {
		name, profile, _ := strings.Cut(file, " ")
		cfg, _, err := Load(Sources{File: name, Define: map[string]string{"spring.profiles.active": profile}})
		if text, fails := strings.CutPrefix(want, "error: "); fails {
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: got %v, want %q", file, err, text)
			}
		} else if err != nil || cfg.BrokerName != want {
			t.Errorf("%s: got %+v, %v; want %s", file, cfg, err, want)
		}
	}
}

// TestPropertiesOfOtherBeans: a configurer may take its properties from elsewhere.
func TestPropertiesOfOtherBeans(t *testing.T) {
	write(t, map[string]string{"a.properties": "x=a"})
	const older = `<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">`
	for beans, want := range map[string]string{
		older + `<property name="properties" ref="p"/></bean><properties id="p" location="a.properties"/>`:                                                                        "a",
		older + `<property name="properties"><ref bean="p"/></property></bean><bean id="p" class="PropertiesFactoryBean"><property name="location" value="a.properties"/></bean>`: "a",
		`<property-placeholder properties-ref="p"/><properties id="p"><prop key="x">b</prop></properties>`:                                                                        "b",
		`<property-placeholder properties-ref="p"/>`:                                          `refused: properties "p": there is no such bean`,
		older + `<property name="placeholderPrefix" value="@{"/></bean>`:                      "refused: custom placeholder syntax is not supported",
		`<bean class="org.springframework.beans.factory.config.PropertyOverrideConfigurer"/>`: "refused: this bean overrides values of the broker",
	} {
		if err := os.WriteFile("activemq.xml", []byte(springBeans+beans+`<broker brokerName="${x}"/></beans>`), 0o644); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := Load(Sources{File: "activemq.xml"})
		if text, fails := strings.CutPrefix(want, "refused: "); fails {
			var refused *RefusedError
			if !errors.As(err, &refused) || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: got %v, want %q", beans, err, text)
			}
		} else if err != nil || cfg.BrokerName != want {
			t.Errorf("%s: got %+v, %v; want %s", beans, cfg, err, want)
		}
	}
}
