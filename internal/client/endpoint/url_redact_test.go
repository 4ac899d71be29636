package endpoint

import (
	"strings"
	"testing"
)

// Applications log the error, so it must not quote a login or a piece of a password.
func TestURLErrorsHidePasswords(t *testing.T) {
	for _, form := range []string{
		"tpc://ann:%s@a:1",
		"ann:%s@a:1",
		"failover:(tcp://a:1,tpc://ann:%s@b:1)",
		"failover:(tcp://ann:%s@a:1",
		"failover:(tcp://ann:%s@a:1,stomp://b:1)",
		"sls://a:1?socket.keyStorePassword=%s",
		"failover:(ssl://a:1?socket.keyStorePassword=%s,tcp://b:1)",
		"failover:(ssl://a:1)?nested.socket.keyStorePassword=%s&x=%",
	} {
		for _, delimiter := range []string{"", " ", ",", "(", ")", "?", "/", "@", ":", "#", `"`} {
			url := strings.Replace(form, "%s", "hunter"+delimiter+"hunter", 1)
			if _, err := ParseURL(url); err == nil || strings.Contains(err.Error(), "hunter") {
				t.Errorf("%s: got the error %v", url, err)
			}
		}
	}
}
