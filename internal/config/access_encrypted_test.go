package config

import (
	"fmt"
	"strings"
	"testing"
)

// Jasypt 1.9.3 has encrypted the value with the password master.
func TestLoginModuleHasItsOwnEncryptionPassword(t *testing.T) {
	for options, want := range map[string]string{
		"passwordEnvName=MASTER":                          "<nil>",
		"encryptionPassword=master passwordEnvName=OTHER": "<nil>",
		"passwordEnvName=OTHER":                           "set OTHER",
		"encryptionPassword=other passwordEnvName=MASTER": "wrong password",
	} {
		write(t, map[string]string{
			"conf/activemq.xml": `<broker><plugins><jaasAuthenticationPlugin configuration="a"/></plugins></broker>`,
			"conf/login.config": `a { org.apache.activemq.jaas.EncryptableLDAPLoginModule required connectionURL="ldap://localhost"
				userSearchMatching="(uid={0})" connectionPassword="ENC(GzIHpyqC/lRBQBp+SiBmemhLmeZOVHPF)" ` + options + `; };`,
		})
		if _, _, err := Load(Sources{File: "conf/activemq.xml", Environ: []string{"MASTER=master"}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}
