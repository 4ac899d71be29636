package config

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
)

// ActiveMQ 5.15.16 loads each of these spellings.
func TestSpellingsAgreeOrAreRefused(t *testing.T) {
	in := func(path, inside string) string {
		var open, end string
		for name := range strings.SplitSeq(path, "/") {
			open, end = open+"<"+name+">", "</"+name+">"+end
		}
		return open + inside + end
	}
	policy := func(entry string) string { return in("destinationPolicy/policyMap/policyEntries", entry) }
	forward := func(to string) string {
		return in("destinationInterceptors/virtualDestinationInterceptor/virtualDestinations", `<compositeQueue name="c">`+in("forwardTo", to)+`</compositeQueue>`)
	}
	const (
		entry = `<bean class="org.apache.activemq.broker.region.policy.PolicyEntry" p:queue="a" `
		twice = "already has a value"
	)
	for _, c := range []struct {
		attrs, inside, want string
		loads               bool
	}{
		{`Plugins="#gate"`, "", "read it as plugins", false},
		{`parent="base"`, "", "inherited", false},
		{`dataDirectory="${ dir:b}"`, "", "spaces", false},
		{`dataDirectory="${other:b}"`, "", "not fully supported", false},
		{`dataDirectory="a#{'1' == 1 ? 'b' : 'c'}"`, "", "not supported", false},
		{`dataDirectory="a#{'b' + systemProperties['none']}"`, "", "not defined", false},
		{`dataDirectory="a#{'c' ?: 'b' + systemProperties['none']}"`, "", `"ac"`, true},
		{"", in("sslContext.crlPath", "a.crl"), "restrict access", false},
		{"", in("persistenceAdapter", "#store"), "another bean", false},
		{"", in("persistenceAdapter", `<bean class="org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter" p:directory="a"/>`), "prefix", false},
		{"", in("plugins", `<simpleAuthenticationPlugin off:anonymousAccessAllowed="true"/>`), "prefix", false},
		{"", in("plugins/simpleAuthenticationPlugin/users", `<authenticationUser username="a" password="#null"/>`), "another bean", false},
		{"", in("plugins/discardingDLQBrokerPlugin", "") + "<plugins/>", twice, false},
		{"", in("plugins/simpleAuthenticationPlugin", "") + in("plugins/statisticsBrokerPlugin", ""), "applies too", true},
		{"", policy(`<policyEntry queue="a"/>`) + policy(""), twice, false},
		{"", policy(`<policyEntry queue="a" topic="a"/>`), "two entries", true},
		{"", policy(in("policyEntry/deadLetterStrategy", "<sharedDeadLetterStrategy/><discarding/>")), twice, false},
		{"", policy(entry + `p:dead-letter-strategy-ref="keep"/>`), "read it as deadLetterStrategy", false},
		{"", policy(entry + `><property name="deadLetterStrategy" ref="keep"><description/></property></bean>`), "processNonPersistent", true},
		{"", in("plugins/simpleAuthenticationPlugin/users", `<authenticationUser username="a" password="##b"/>`), "escape", true},
		{"", forward(`<filteredDestination queue="a" selector="region = '#{site.region}'"/>`), "not supported", false},
		{"", forward(`<queue physicalName="a" name="b"/>`), "physicalName replaces it", true},
		{"", forward(`<filteredDestination selector="a=1" topic="a" queue="b"/>`), twice, false},
		{"", forward(`<queue physicalName="a">` + in("compositeDestinations", `<queue physicalName="b"/>`) + `</queue>`), "left out", false},
	} {
		beans := `<sharedDeadLetterStrategy id="keep" processNonPersistent="true"/>`
		if strings.Contains(c.attrs, "${other") {
			beans += `<bean class="PropertyPlaceholderConfigurer" p:Location="a.properties"/>`
		}
		doc := `<beans xmlns="urn:a" xmlns:off="urn:b" xmlns:p="` + shortProperties + `">` + beans + `<broker ` + c.attrs + `>` + c.inside + `</broker></beans>`
		_, report, err := Load(Sources{document: []byte(doc), Define: map[string]string{"dir": "a"}})
		var text string
		for _, f := range report.Findings {
			text += f.What + ": " + f.Reason + "\n"
		}
		if (err == nil) != c.loads || !strings.Contains(text, c.want) {
			t.Errorf("%s%s: got %v, want %q in\n%s", c.attrs, c.inside, err, c.want, text)
		}
	}
}

func TestLoginConfigIsReadAsInJava(t *testing.T) {
	for _, option := range []string{"// comment\rcredentialsInvalidate=true\n", `credentialsInvalidate="\164rue"`, `credentialsInvalidate="${strict}"`} {
		write(t, map[string]string{
			"conf/login.config": "activemq-domain { org.apache.activemq.jaas.GuestLoginModule required " + option + "; };",
			"conf/activemq.xml": `<beans><bean class="PropertyPlaceholderConfigurer"><property name="properties" value="strict=false"/></bean>
				<broker><plugins><jaasAuthenticationPlugin/></plugins></broker></beans>`,
		})
		cfg, _, err := Load(Sources{File: "conf/activemq.xml", Options: []string{"-Dstrict=true"}})
		if err != nil {
			t.Fatal(err)
		}
		if cfg.Access.Login.Login(&access.Attempt{User: "ann", Password: "wrong"}) != nil {
			t.Errorf("%q: a wrong password is accepted", option)
		}
	}
}
