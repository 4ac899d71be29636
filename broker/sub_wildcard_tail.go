package broker

import (
	"strings"

	"github.com/quorate/quorate/message"
)

// withSingleTail replaces several ">" at the end of a pattern with one, as ActiveMQ does. It must be
// applied before the permission check.
func withSingleTail(d message.Destination) message.Destination {
	if d.Kind.IsTemp() || !strings.Contains(d.Name, ">.>") {
		return d
	}
	all, err := d.Split()
	if err != nil {
		return d // the request reports the error
	}
	for i := range all {
		for name := &all[i].Name; *name == ">.>" || strings.HasSuffix(*name, ".>.>"); {
			*name = strings.TrimSuffix(*name, ".>")
		}
	}
	return message.Join(all)
}
