package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/message"
)

// TestPaths parses paths in the notations of other systems.
func TestPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"srv/orders": "srv/orders", `srv\orders`: "srv/orders", "file:srv/orders": "srv/orders", "file:///srv/orders": "/srv/orders",
		"file://localhost/srv": "/srv", `"srv/orders"`: "srv/orders", `'/srv/orders'`: "/srv/orders", " /srv/a b ": "/srv/a b", "FILE:/srv/a%20b": "/srv/a b", "/srv/a%20b": "/srv/a%20b", "/srv/$1": "/srv/$1", "/srv/100%": "/srv/100%",
	} {
		if !filepath.IsAbs(want) {
			want = filepath.Join(wd, want)
		}
		cfg, _, err := Load(Sources{Environ: []string{"QUORATE_DATA=" + text}})
		if err != nil || cfg.DataDir != want || cfg.Store.Dir != want+"/store" {
			t.Errorf("%s: got %+v, %v", text, cfg, err)
		}
	}
	for _, text := range []string{"~", "~/broker", "$HOME/broker", "%APPDATA%", `C:\mq\data`, "c:/mq", "$(pwd)/data", "/srv/a\u200b", "{{ data }}",
		"~mq/data", `\\server\mq`, "file://server/mq", "classpath:data", "`pwd`/data", "\u201c/srv/mq\u201d", "@data@/mq", "$[data]", "$ {data}", "/srv/<%= data %>"} {
		if cfg, _, err := Load(Sources{Flags: map[string]string{"data": text}}); err == nil {
			t.Errorf("%s: got %s", text, cfg.DataDir)
		}
	}
	// A store under the literal name stays in use.
	if err := os.MkdirAll("~/broker", 0o755); err != nil {
		t.Fatal(err)
	}
	cfg, report, err := Load(Sources{Flags: map[string]string{"data": "~/broker"}})
	if err != nil || cfg.DataDir != filepath.Join(wd, "~/broker") || len(report.Labelled("mapped")) != 1 {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

// Values with invisible characters, typographic quotes or foreign placeholders are refused.
func TestDeceptiveValues(t *testing.T) {
	for text, want := range map[string]string{
		`brokerName="orders&#x200b;"`:        "U+200B",
		`brokerName="&#xfeff;orders"`:        "U+FEFF",
		`brokerName="or&#xad;ders"`:          "U+00AD",
		`brokerName="$HOSTNAME"`:             "write ${HOSTNAME}",
		`brokerName="%NAME%"`:                "write ${NAME}",
		`brokerName="mq-$(hostname)"`:        "which is not replaced",
		`brokerName="#{systemProperties.a}"`: `"a" is not defined`,
		`brokerName="ENC(q83vEjRWeJA=)"`:     "QUORATE_BROKER_NAME",
		`brokerName="or&#x200d;ders"`:        "", // some scripts need it
		`brokerName="a$b"`:                   "",
		"brokerName=\"\u201eorders\u201c\"":  "typographic quotation marks",
		`brokerName="@BROKER@"`:              "write ${BROKER}",
		`brokerName="__BROKER_NAME__"`:       "write ${BROKER_NAME}",
		`brokerName="#broker"`:               "refers to another bean",
		`brokerName="a@b.example"`:           "",
		`brokerName=" orders&#xa0;"`:         "",
	} {
		_, report := reportOf(t, "<broker "+text+"/>")
		if refused := strings.Contains(report, "refused: "); refused != (want != "") || !strings.Contains(report, want) {
			t.Errorf("%s: want %q, got %s", text, want, report)
		}
	}
	for text, want := range map[string]string{
		`zkPassword="ENC(q83vEjRWeJA=)"`: "QUORATE_ZK_PASSWORD", `securityToken="ENC(x)"`: "QUORATE_SECURITY_TOKEN", `securityToken="#{x}"`: "is not supported", `securityToken="$(TOKEN)"`: "is a placeholder", `securityToken="$HOME&#x200b;%A%"`: "",
	} {
		_, report := reportOf(t, `<broker><persistenceAdapter><replicatedLevelDB `+text+`/></persistenceAdapter></broker>`)
		if refused := strings.Contains(report, "refused: "); refused != (want != "") || !strings.Contains(report, want) {
			t.Errorf("%s: want %q, got %s", text, want, report)
		}
	}
}

// Quotes from an environment file are removed, except from secrets.
func TestQuotes(t *testing.T) {
	cfg, report, err := Load(Sources{Environ: []string{`QUORATE_BROKER_NAME="orders"`, `QUORATE_STOMP='127.0.0.1:7'`, `QUORATE_SECURITY_TOKEN="t"`}})
	if err != nil || cfg.BrokerName != "orders" || cfg.Transports[0].Bind != "127.0.0.1:7" || cfg.Store.SecurityToken != `"t"` || len(report.Warnings()) != 1 {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

// Names in the syntax of other programs are either interpreted as intended or reported.
func TestForeignSyntax(t *testing.T) {
	const policy = `<destinationPolicy><policyMap><policyEntries>%</policyEntries></policyMap></destinationPolicy>`
	const route = `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>%</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`
	for _, c := range []struct{ around, inside, want string }{
		{policy, `<policyEntry queue="a;b"/>`, "; is not a separator"},
		{policy, `<policyEntry queue="queue/a"/>`, "write a alone"},
		{policy, `<policyEntry topic="topic:a.>"/>`, "write a.> alone"},
		{policy, `<policyEntry queue="a.#"/>`, "use > to match the rest of a name"},
		{policy, `<policyEntry queue="#q"/>`, "refers to another bean"},
		{policy, `<policyEntry><destination><queue/></destination></policyEntry>`, "names no destination"},
		{policy, `<policyEntry><destination/></policyEntry>`, "would apply to all destinations"},
		{policy, `<policyEntry queue="a"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="'D.'"/></deadLetterStrategy></policyEntry>`, "the quotes are part of the value"},
		{route, `<virtualTopic prefix="queue://C.*."/>`, "leave it out"},
		{route, `<compositeQueue name="a"><forwardTo><queue physicalName="Queue/b"/></forwardTo></compositeQueue>`, "write b alone"},
		{"<destinations>%</destinations>", `<topic physicalName="topic/b"/>`, "write b alone"},
		{"<destinations>%</destinations>", "<queue physicalName=\"\u201cb\u201d\"/>", "typographic quotation marks"},
		{"<transportConnectors>%</transportConnectors>", `<transportConnector uri="stomp://:1?maximumconnections=x"/>`, "maximumconnections=x: \"x\" is not a whole number"},
	} {
		if _, report := reportOf(t, "<broker>"+strings.Replace(c.around, "%", c.inside, 1)+"</broker>"); !strings.Contains(report, c.want) {
			t.Errorf("%s: want %q, got\n%s", c.inside, c.want, report)
		}
	}
	cfg, report := reportOf(t, "<broker>"+strings.Replace(policy, "%", `<policyEntry queuePrefetch="3"><destination><queue physicalName="a.>"/><topic physicalName="b"/></destination></policyEntry>`, 1)+"</broker>")
	if cfg == nil || len(cfg.Messaging.Policies.Entries) != 2 || cfg.Messaging.Policies.Entries[0].Pattern != "a.>" || cfg.Messaging.Policies.Entries[1].Kind != message.Topic {
		t.Errorf("an entry with <destination>: %+v: %s", cfg, report)
	}
}

// A variable that differs from a known one only in case is ignored with a hint.
func TestLowerCaseVariables(t *testing.T) {
	_, report, err := Load(Sources{Environ: []string{"quorate_weight=2", "Quorate_other=1", "QUORATE_LOG_LEVEL=Warning"}})
	if err != nil || len(report.Warnings()) != 1 || !strings.Contains(report.Text(report.Warnings()[0]), "QUORATE_WEIGHT") || len(report.Labelled("mapped")) != 1 {
		t.Errorf("got %+v, %v", report.Findings, err)
	}
}
