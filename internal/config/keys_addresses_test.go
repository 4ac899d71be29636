package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func loadPolicy(policy string) (*Config, *Report, error) {
	return Load(Sources{Environ: []string{"EMPTY="}, document: []byte(`<broker><transportConnectors><transportConnector uri="tcp://localhost:1">
		<transportConnectorPolicy>` + policy + `</transportConnectorPolicy></transportConnector></transportConnectors></broker>`)})
}

func addressPolicy(attributes string) string {
	return `<remoteAddressConnectorPolicy ` + attributes + `/>`
}

func TestAddressLists(t *testing.T) {
	write(t, map[string]string{"office": "# the office\r\n10.1.2.3/16 # all floors\r\n\r\n2001:db8::/32", "empty": "# nobody\n"})
	const another = `</transportConnectorPolicy><transportConnectorPolicy>`
	for policy, want := range map[string]string{
		addressPolicy(`name="a" allowList="10.0.0.0/8, ::1" denyList="10.0.0.53/32"`):                                           "[10.0.0.0/8 ::1/128] [10.0.0.53/32]",
		addressPolicy(`allowList="file:office" denyList="file:empty"`):                                                          "[10.1.0.0/16 2001:db8::/32] []",
		addressPolicy(`allowList="" denyList="${EMPTY}"`):                                                                       "[] []",
		addressPolicy(`enabled="false" allowList="10.0.0.0/8"`):                                                                 "[] []",
		`<bean class="org.apache.activemq.broker.RemoteAddressConnectorPolicy"><property name="denyList" value="::/0"/></bean>`: "[] [::/0]",

		addressPolicy(`allowList="office.example"`):                                               "refused",
		addressPolicy(`denyList="10.0.0.0/8,10.0.0.0/33"`):                                        "refused",
		addressPolicy(`denyList="file:absent"`):                                                   "refused",
		addressPolicy(`allowList="file:empty"`):                                                   "refused",
		addressPolicy(`allowList="${EMPTY}"`):                                                     "refused",
		addressPolicy(`from="10.0.0.0/8"`):                                                        "refused",
		addressPolicy(`denyList="::/0"`) + addressPolicy(`denyList="::1"`):                        "refused",
		addressPolicy(`denyList="::/0"`) + another + addressPolicy(`denyList="::1"`):              "refused",
		`<remoteAddressConnectorPolicy><allowList>::1</allowList></remoteAddressConnectorPolicy>`: "refused",
		`<bean class="org.example.Gate"/>`:                                                        "refused",
		`<ref bean="absent"/>`:                                                                    "refused",
	} {
		got := "refused"
		cfg, _, err := loadPolicy(policy)
		if err == nil {
			got = fmt.Sprint(cfg.Transports[0].Allow, cfg.Transports[0].Deny)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s; error: %v", policy, got, want, err)
		}
	}
}

func TestChangedAddressFileNeedsRestart(t *testing.T) {
	t.Chdir(t.TempDir())
	var loaded []*Config
	for _, entry := range []string{"10.0.0.1", "10.0.0.2"} {
		ca.File(t, ".", "denied", []byte(entry))
		cfg, report, err := loadPolicy(addressPolicy(`denyList="file:denied"`))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(report.Files(), func(file string) bool { return strings.HasSuffix(file, "denied") }) {
			t.Errorf("the files are %v", report.Files())
		}
		loaded = append(loaded, cfg)
	}
	if changes := Diff(loaded[0], loaded[1]); len(changes) != 1 || changes[0].Setting != "denyList" || changes[0].Effect != Restart {
		t.Errorf("the changes are %+v", changes)
	}
}
