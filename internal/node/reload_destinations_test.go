package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/message"
)

func TestDestinationChanges(t *testing.T) {
	rules := func(inside string) *master.Config {
		file := filepath.Join(t.TempDir(), "broker.xml")
		if err := os.WriteFile(file, []byte("<broker>"+inside+"</broker>"), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.Load(config.Sources{File: file})
		if err != nil {
			t.Fatal(err)
		}
		c, err := Messaging(cfg)
		if err != nil {
			t.Fatal(err)
		}
		return &c
	}
	entries := func(more string) string {
		return `<destinationPolicy><policyMap><policyEntries><policyEntry queue=">" maximumRedeliveries="3"/>` + more + `</policyEntries></policyMap></destinationPolicy>`
	}
	const composite = `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeQueue name="in" forwardOnly="false">
<forwardTo><queue physicalName="a.1"/></forwardTo></compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	existing := []message.Destination{{Kind: message.Queue, Name: "a.1"}, {Kind: message.Queue, Name: "b"}, {Kind: message.Topic, Name: "a.1"}}
	for name, c := range map[string]struct {
		old, next string
		want      []string
	}{
		"a new entry inherits nothing": {entries(""), entries(`<policyEntry queue="a.>" maxQueueBytes="1 mb"/>`),
			[]string{"queue://a.1 queue://a.> [changed maximumRedeliveries: 3 -> 6 changed maxQueueBytes: 0 -> 1 mb]"}},
		"a removed entry of a missing queue": {entries(`<policyEntry queue="c"/>`), entries(""), []string{"queue://c [changed maximumRedeliveries: 6 -> 3]"}},
		"an entry without an effect":         {entries(""), entries(`<policyEntry queue="b" maximumRedeliveries="3"/>`), nil},
		"a moved rule":                       {composite, "\n\n" + composite, nil},
		"a new rule replaces the default virtual topic": {"", composite, []string{
			"queue://a.1 [added route: gets what is sent to queue://in]", "queue://in [added route: forwarded to queue://a.1]",
			"topic://VirtualTopic.> [removed route: copied to queue://Consumer.*.VirtualTopic.>]"}},
	} {
		var got []string
		for _, g := range destinationChanges(rules(c.old), rules(c.next), existing) {
			got = append(got, fmt.Sprint(strings.Join(g.Names, " "), " ", g.Changes))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
