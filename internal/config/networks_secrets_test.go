package config

import (
	"fmt"
	"strings"
	"testing"
)

// A delimiter in a password splits the URI, and an error must not quote the pieces. A failed reload
// writes the error to the node's log, and the bridges page shows the URL to every monitor.
func TestNetworkURIsHidePasswords(t *testing.T) {
	for _, form := range []string{"static:(tcp://u:%s@east:61616)", "static:(failover:(tcp://u:%s@east:1,tcp://b:1))", "static:(tcp://east:61616?jms.password=%s)", "static:(tcp://east:61616)?password=%s"} {
		for _, delimiter := range []string{"", ",", "?", "/", "(", ")", ":", "@", "#", "%", "="} {
			uri := fmt.Sprintf(form, "hunter"+delimiter+"hunter")
			cfg, report, err := Load(Sources{File: "activemq.xml", document: []byte("<broker>" + networkConnector(`uri="`+uri+`"`) + "</broker>")})
			text := fmt.Sprint(err)
			if err == nil {
				text = fmt.Sprint(cfg.Networks[0].Brokers, report.Findings, diffText(loadBroker(t, "", ""), cfg))
			}
			if strings.Contains(text, "hunter") {
				t.Errorf("%s: the password appears in: %s", uri, text)
			}
		}
	}
}
