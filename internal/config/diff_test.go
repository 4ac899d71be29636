package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/policy"
)

func loadBroker(t *testing.T, attributes, inside string) *Config {
	t.Helper()
	cfg, _, err := Load(Sources{File: "activemq.xml", document: []byte("<broker " + attributes + ">" + inside + "</broker>")})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func policyEntries(entries string) string {
	return "<destinationPolicy><policyMap><policyEntries>" + entries + "</policyEntries></policyMap></destinationPolicy>"
}

func networkConnector(attributes string) string {
	return `<networkConnectors><networkConnector name="east" ` + attributes + "/></networkConnectors>"
}

func diffText(old, next *Config) string {
	var lines []string
	for _, c := range Diff(old, next) {
		lines = append(lines, fmt.Sprintf("%s|%s|%s|%s|%s|%s", c.Action, c.Element, c.Setting, c.Old, c.New, c.Effect))
	}
	return strings.Join(lines, "\n")
}

func TestDiff(t *testing.T) {
	const east = `uri="static:(tcp://east:61616)" `
	for name, c := range map[string]struct{ old, attributes, next, want string }{
		"order, units and defaults": {
			old:  policyEntries(`<policyEntry queue="a" memoryLimit="1 mb"/><policyEntry queue="b"/>`),
			next: "\n\n" + policyEntries(`<policyEntry queue="b" queuePrefetch="1000"/>`+"\n"+`<policyEntry memoryLimit="1024kb" queue="a"/>`)},
		"policies": {
			old:  policyEntries(`<policyEntry queue="a" maxQueueMessages="5"/><policyEntry queue="b"/>`),
			next: policyEntries(`<policyEntry queue="a" queuePrefetch="1"/><policyEntry topic="c" prioritizedMessages="true"/>`),
			want: `changed|policyEntry queue="a"|maxQueueMessages|5|0|immediately
changed|policyEntry queue="a"|queuePrefetch|1000|1|new consumers
removed|policyEntry queue="b"||||immediately
added|policyEntry topic="c"||||immediately
added|policyEntry topic="c"|prioritizedMessages||true|new destinations`},
		"virtual destinations": {
			next: inVirtual(`<compositeQueue name="in"><forwardTo><queue physicalName="a"/><filteredDestination topic="b" selector="n = 1"/></forwardTo></compositeQueue>`),
			want: `added|compositeQueue name="in"||||immediately
added|compositeQueue name="in"|forwardTo||queue://a, topic://b if "n = 1"|immediately
removed|virtualTopic name="VirtualTopic.>"||||immediately`},
		"a bridge's password": {
			old:  networkConnector(east + `userName="u" password="first"`),
			next: networkConnector(east + `userName="u" password="second" duplex="true"`),
			want: `changed|networkConnector name="east"|duplex|false|true|immediately
changed|networkConnector name="east"|password|…|…|immediately`},
		"single settings": {
			attributes: `logLevel="debug" schedulerSupport="false"`,
			next:       `<plugins><runtimeConfigurationPlugin checkPeriod="1000"/></plugins>`,
			want: `changed||broker.checkPeriod|0s|1s|immediately
changed||log.level|info|debug|immediately
changed||messaging.schedulerSupport|true|false|restart`},
		"a port": {
			old:  `<transportConnectors><transportConnector name="c" uri="tcp://127.0.0.1:1"/></transportConnectors>`,
			next: `<transportConnectors><transportConnector name="c" uri="tcp://127.0.0.1:2"/></transportConnectors>`,
			want: `changed|transportConnector name="c"|bind|127.0.0.1:1|127.0.0.1:2|restart`},
		"authentication": {
			next: `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="a" password="first" groups="g"/></users></simpleAuthenticationPlugin></plugins>`,
			want: `changed||authentication||enabled|restart`},
	} {
		if got := diffText(loadBroker(t, "", c.old), loadBroker(t, c.attributes, c.next)); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func inVirtual(inside string) string {
	return "<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>" + inside + "</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>"
}

// A reload must not be refused because of a difference that only the second load has made.
func TestDiffOfOneFileIsEmpty(t *testing.T) {
	loaded := 0
	err := filepath.WalkDir("testdata", func(path string, _ os.DirEntry, err error) error {
		if filepath.Ext(path) != ".xml" {
			return err
		}
		first, _, err := Load(Sources{File: path})
		if err != nil {
			return nil // a test of a refusal
		}
		second, _, err := Load(Sources{File: path})
		if err != nil {
			return err
		}
		second.Usage.Store += int64(second.report.written.percents.store) // the disk has grown
		if loaded++; diffText(first, second) != "" {
			t.Errorf("%s:\n%s", path, diffText(first, second))
		}
		return nil
	})
	if err != nil || loaded == 0 {
		t.Fatalf("%d files were loaded: %v", loaded, err)
	}
}

// Every secret key is compared, and no form of its value is shown.
func TestDiffHidesSecrets(t *testing.T) {
	cfg := func(secret string) *Config {
		c := loadBroker(t, "", networkConnector(`uri="static:(tcp://east:61616)" userName="`+secret+`-decrypted" password="`+secret+`" remoteUserName="r" remotePassword="`+secret+`"`))
		c.Store.SecurityToken, c.Store.ZK.Password, c.Store.FollowPassword = secret, secret, secret
		c.Store.Follow = []string{"https://user:" + secret + "@primary:8161/" + string(secret[len(secret)-1])}
		c.Networks[0].Stores.KeyStore.Password = secret
		c.report.written.plaintexts = []string{secret + "-decrypted"}
		return c
	}
	old, next := cfg("hunter1"), cfg("hunter2")
	if text := diffText(old, next); strings.Contains(text, "hunter") || len(Diff(old, next)) != 8 {
		t.Errorf("got\n%s\nwant 8 changes without a secret", text)
	}
	if text := diffText(loadBroker(t, "", ""), next); strings.Contains(text, "hunter") {
		t.Errorf("an added element shows a secret:\n%s", text)
	}
}

func TestDiffNamesAreKeysOfExistingFields(t *testing.T) {
	for _, s := range []any{Config{}, policy.Policy{}, policy.Redelivery{}, policy.VirtualTopic{}, policy.Composite{}, Network{}, Connector{}} {
		name := reflect.TypeOf(s).Name()
		all := valuesOf(s)
		if n := countSettings(reflect.TypeOf(s)); len(all) != n {
			t.Errorf("the %d fields of %s have %d names, so Diff misses some", n, name, len(all))
		}
		for path, setting := range settingNames[name] {
			if _, ok := all[setting]; !ok {
				t.Errorf("%s has no field %s", name, path)
			}
		}
	}
	for name := range valuesOf(policy.Policy{}) {
		if !slices.ContainsFunc(keys, func(k Key) bool { return k.Name == "policy."+name }) {
			t.Errorf("there is no key policy.%s: correct the attr tag of the field", name)
		}
	}
}

func countSettings(typ reflect.Type) (n int) {
	for f := range typ.Fields() {
		if isSetting(f) && f.Type.Kind() == reflect.Struct {
			n += countSettings(f.Type)
		} else if isSetting(f) {
			n++
		}
	}
	return n
}

func TestFingerprints(t *testing.T) {
	node := func(n int, policy string) map[string]string {
		return loadBroker(t, fmt.Sprintf(`dataDirectory="/data%d" logLevel=%q`, n, []string{"info", "debug"}[n%2]), policyEntries(policy)+
			networkConnector(fmt.Sprintf(`uri="static:(tcp://east:61616)" userName="u" password="p%d"`, n))+
			fmt.Sprintf(`<persistenceAdapter><replicatedLevelDB hostname="node%d" weight="%d" directory="/store%d"/></persistenceAdapter>`, n, n, n)+
			fmt.Sprintf(`<transportConnectors><transportConnector name="c" uri="tcp://10.0.0.%d:6161%d"/></transportConnectors>`, n, n)).Fingerprints()
	}
	first, second, other := node(1, `<policyEntry queue="a"/>`), node(2, `<policyEntry queue="a" queuePrefetch="1000"/>`), node(3, `<policyEntry queue="a" queuePrefetch="1"/>`)
	if !maps.Equal(first, second) {
		t.Errorf("the settings of one node change the fingerprints: %v and %v", first, second)
	}
	for part := range first {
		if differs := first[part] != other[part]; differs != (part == partPolicies) {
			t.Errorf("%s: differs is %v", part, differs)
		}
	}
}
