package config

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/sslcontext"
)

// Addresses and destination names may have options after a question mark. Transport connectors and
// network connectors apply their own options. In all other values the options have no effect, and
// the functions in this file report them as ignored.

// destinationKeys are the keys, other than those of the type "pattern", whose value is a destination name.
var destinationKeys = []string{"messaging.destinations", "policy.deadLetterQueue", "forward.physicalName", "forward.filtered"}

// optionsOfKey reports the options in the value of a key.
func (l *loader) optionsOfKey(line int, k *Key, value string) {
	switch {
	case k.Name == "network.destination":
	case k.Type == "pattern" || slices.Contains(destinationKeys, k.Name):
		l.optionsOfDestination(line, value)
	case k.Type == "address" || k.Type == "list of addresses" || k.Name == "directory.connectionURL":
		addresses := splitHosts(value)
		if k.Type == "address" { // its options may contain commas
			addresses = []string{value}
		}
		for _, address := range addresses {
			_, query, _ := strings.Cut(address, "?")
			l.ignoreQuery(line, k.Name, query, "only the URIs of transport connectors and network connectors have options")
		}
	}
}

// optionsOfDestination reports the options after a destination name, which bareName removes.
func (l *loader) optionsOfDestination(line int, name string) {
	switch _, query, found := strings.Cut(name, "?"); {
	case strings.Contains(query, "="):
		l.ignoreQuery(line, "destination", query, "options after a destination name have no effect here; clients set their own")
	case found:
		l.report.add(Finding{Line: line, What: "destination " + clip(l.redactDecrypted(name)), Warning: true,
			Reason: "the text after the question mark has no =, so it is part of the name and not an option"})
	}
}

// ignoreQuery reports each option of a query. It leaves the values out, because they may be secrets.
func (l *loader) ignoreQuery(line int, of, query, reason string) {
	for option := range strings.SplitSeq(query, "&") {
		if name, _, _ := strings.Cut(option, "="); strings.TrimSpace(name) != "" {
			f := Finding{Line: line, What: of + " option " + clip(l.redactDecrypted(strings.TrimSpace(name))), Verdict: Ignored, Reason: reason}
			// Replication over TLS always requires a certificate and TLS 1.3.
			if found := restrictingOption(option, new(sslcontext.Terms)); found != "" && strings.HasSuffix(of, ".bind") && of != "store.bind" {
				f.Verdict, f.Reason = Refused, clip(l.redactDecrypted(found))+" would have no effect: "+reason
			}
			l.report.add(f)
		}
	}
}
