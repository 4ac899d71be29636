package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigCheckNamesEntriesForConsumerQueues(t *testing.T) {
	const xml = `<broker><plugins>
<simpleAuthenticationPlugin><users><authenticationUser username="sam" password="secret" groups="shop"/></users></simpleAuthenticationPlugin>
<authorizationPlugin><map><authorizationMap><authorizationEntries>
<authorizationEntry queue="Consumer.shop.>" read="shop" admin="shop"/>
<authorizationEntry queue="Consumer.till.VirtualTopic.Orders" read="shop" admin="shop"/>
</authorizationEntries></authorizationMap></map></authorizationPlugin></plugins></broker>`
	file := filepath.Join(t.TempDir(), "activemq.xml")
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	out := must(t, "config", "check", file)
	const want = "activemq.xml:4: sam can create the queues Consumer.shop.VirtualTopic.> only"
	if !strings.Contains(out, want) || strings.Contains(out, "Consumer.till") {
		t.Errorf("got:\n%s\nwant only the note %q", out, want)
	}
}
