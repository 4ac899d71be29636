package config

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/quorate/quorate/internal/security/access"
)

// zkLogin warns of the entry of login.config with which ZooKeeper's Java client logs in. The entry does not stop a start,
// because a server may also accept clients without a login.
func (l *loader) zkLogin() {
	enabled, _ := l.property(zkPrefix + "sasl.client")
	if l.props == nil || strings.EqualFold(enabled, "false") { // props is nil without a configuration file
		return
	}
	file := l.loginFile()
	data, err := os.ReadFile(file)
	if err != nil {
		return // a plugin that needs the file reports this
	}
	realms, _ := access.ParseRealms(data) // likewise
	name, _ := l.property(zkPrefix + "sasl.clientconfig")
	for _, r := range realms {
		if r.Name == cmp.Or(name, "Client") {
			l.report.add(Finding{What: fmt.Sprintf("the entry %q of %s", r.Name, file), Warning: true,
				Reason: "SASL logins to ZooKeeper are not supported: if the server or the path requires one, replace zkAddress by peers. Otherwise protect the path with zkPassword"})
		}
	}
}
