package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestEffective(t *testing.T) {
	_, report, err := Load(Sources{
		document: []byte(`<broker brokerName="${site}-mq" dataDirectory="` + t.TempDir() + `">
			<persistenceAdapter><replicatedLevelDB zkAddress="zk1:2181" zkPassword="CANARY" weight="2" hostname="node1"/></persistenceAdapter></broker>`),
		File: "activemq.xml", Define: map[string]string{"site": "east"}, Flags: map[string]string{"weight": "5"}, Environ: []string{"QUORATE_SECURITY_TOKEN=CANARY"},
	})
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, s := range report.Effective() {
		got[s.Name] = s.Value + "|" + s.From
		if strings.Contains(fmt.Sprint(s), "CANARY") || s.From != report.From(s.Name) {
			t.Errorf("%+v", s)
		}
	}
	for name, want := range map[string]string{
		"broker.name": "east-mq|activemq.xml:1", "store.weight": "5|--weight", "store.zkPassword": "…|activemq.xml:2",
		"store.securityToken": "…|QUORATE_SECURITY_TOKEN", "usage.store": "|", "user.password": "",
	} {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
}

// A long value is cut, and the cut may remove the "@" that marks the end of a password.
func TestLongPasswordInURIIsHidden(t *testing.T) {
	uri := "https://ann:" + strings.Repeat("CANARY", 30) + "@a:8161"
	for _, attribute := range []string{"follow", "connectUrl", "zkAddress"} {
		text := loadText(Sources{document: []byte(`<broker><persistenceAdapter><replicatedLevelDB ` + attribute + `="` + uri + `"/></persistenceAdapter></broker>`)})
		if strings.Contains(text, "CANARY") || !strings.Contains(text, attribute) {
			t.Errorf("the report is %s", text)
		}
	}
}
