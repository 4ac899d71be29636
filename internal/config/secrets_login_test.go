package config

import (
	"fmt"
	"html"
	"strings"
	"testing"
)

// Each parser splits a URI at other characters, and none of them may quote a piece of a password.
func TestLoginsStayHidden(t *testing.T) {
	store := func(attribute string) string {
		return `<persistenceAdapter><replicatedLevelDB ` + attribute + `/></persistenceAdapter>`
	}
	plain := loadBroker(t, "", "")
	for name, form := range map[string]string{
		"transport": `<transportConnectors><transportConnector uri="tcp://u:%s@a:1"/></transportConnectors>`,
		"discovery": `<transportConnectors><transportConnector uri="tcp://a:1" discoveryUri="http://u:%s@a:1"/></transportConnectors>`,
		"network":   networkConnector(`uri="static:(tcp://a:1?x=1,tcp://u:%s@b:1?password=hunter@hunter)"`),
		"ignored":   networkConnector(`uri="ldap://u:%s@a:1"`),
		"zookeeper": store(`zkAddress="zk://u:%s@a:1/path"`),
		"no scheme": store(`zkAddress="b,u:%s@a:1"`),
		"bind":      store(`bind="tcp://u:%s@a:1"`),
		"standby":   store(`follow="https://u:%s@a:1"`),
		"ldap": `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true"/><authorizationPlugin><map>` +
			`<cachedLDAPAuthorizationMap connectionURL="ldap://u:%s@a:1"/></map></authorizationPlugin></plugins>`,
		"transport without scheme": `<transportConnectors><transportConnector uri="u:%s@a:1"/></transportConnectors>`,
		"network without scheme":   networkConnector(`uri="static:(u:%s@a:1)"`),
		"user with a space":        `<transportConnectors><transportConnector uri="tcp://u v:%s@a:1"/></transportConnectors>`,
		"user with a comma":        networkConnector(`uri="static:(tcp://a,tcp://u,v:%s@b:1)"`),
		"user with a DN":           store(`follow="https://cn=u, o=v:%s@a:1"`),
		"flag":                     "",
	} {
		var leaks, passwords []string
		for _, delimiter := range []string{"", " ", "\t", ",", ";", "?", "/", "(", ")", ":", "@", "@ ", "#", "%", "=", "&", `"`, `\`, "?a=", "${", "\u200b"} {
			passwords = append(passwords, "hunter"+delimiter+"hunter", "12"+delimiter+"hunter")
		}
		for _, password := range append(passwords, "12 a=hunter", "12/a= hunter") {
			if password == "12/hunter" && (form == "" || strings.Contains(form, "zkAddress")) {
				continue // a valid ZooKeeper address with a port and a path
			}
			src := Sources{File: "activemq.xml", document: []byte("<broker>" + strings.Replace(form, "%s", html.EscapeString(password), 1) + "</broker>")}
			if form == "" {
				src.Flags = map[string]string{"zk": "zk://u:" + password + "@a:1", "follow": "https://u:" + password + "@a:1"}
			}
			cfg, report, err := Load(src)
			text := fmt.Sprint(err, report.Findings, report.Effective())
			if err == nil {
				text += diffText(plain, cfg)
			}
			if at := strings.Index(text, "hunter"); at >= 0 {
				leaks = append(leaks, fmt.Sprintf("%q: %s", password, text[max(at-40, 0):at+6]))
			}
		}
		if len(leaks) > 0 {
			t.Errorf("%s: %d passwords appear, such as %s", name, len(leaks), leaks[:min(len(leaks), 3)])
		}
	}
}

func TestHideLogin(t *testing.T) {
	for text, want := range map[string]string{
		"tcp://ann:a b@host:1":                       "tcp://…@host:1",
		"tcp://ann@corp:12?b@host:1":                 "tcp://…@host:1",
		"tcp://ann:b@host:1?password=c@d":            "tcp://…@…",
		"tcp://host:1?password=c@d":                  "",
		"tcp://host:${port}?password=c@d":            "",
		"tcp://[::1]:1?password=c@d":                 "",
		"static:(tcp://a,tcp://b:1)?x=@":             "",
		"tcp://a, failover:(tcp://b:1?password=c@d)": "",
	} {
		if want == "" {
			want = text
		}
		if got := hideLogin(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
