package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigCheckNamesLimitedUsers(t *testing.T) {
	const xml = `<broker><plugins><simpleAuthenticationPlugin><users>
<authenticationUser username="root" password="secret" groups="admins"/>
<authenticationUser username="olga" password="secret" groups="operators"/>
<authenticationUser username="prom" password="secret" groups="monitors"/>
</users></simpleAuthenticationPlugin><authorizationPlugin><map><authorizationMap><authorizationEntries>
<authorizationEntry queue=">" read="admins,monitors" write="admins" admin="admins"/>
<authorizationEntry topic=">" read="admins,monitors" write="admins" admin="admins"/>
<authorizationEntry topic="plant.>" read="operators"/>
</authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>
<networkConnectors>
<networkConnector name="east" userName="olga" password="secret" uri="static:(tcp://localhost:1)"/>
<networkConnector name="west" userName="root" password="secret" uri="static:(tcp://localhost:2)"/>
</networkConnectors></broker>`
	file := filepath.Join(t.TempDir(), "activemq.xml")
	if err := os.WriteFile(file, []byte(xml), 0o600); err != nil {
		t.Fatal(err)
	}
	out := must(t, "config", "check", file)
	for text, want := range map[string]bool{
		"olga has the console role operator only": true, "prom has the console role": false, "root has the console role": false,
		"activemq.xml:8: olga, prom cannot use another user's durable subscription": true,
		"connector east cannot start unless its user olga":                          true, "connector west cannot": false,
		"bridge cannot log in as olga, prom:": true,
	} {
		if strings.Contains(out, text) != want {
			t.Errorf("%q: want %t in:\n%s", text, want, out)
		}
	}
}
