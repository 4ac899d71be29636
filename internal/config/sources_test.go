package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// write creates files in a new working directory.
func write(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// Each configurer has its own order of precedence. The expected values come from Spring 4.3.
func TestOrderOfSources(t *testing.T) {
	const older, newer = "org.springframework.beans.factory.config.PropertyPlaceholderConfigurer", "org.springframework.context.support.PropertySourcesPlaceholderConfigurer"
	bean := func(class, inside string) string { return `<bean class="` + class + `">` + inside + `</bean>` }
	const location = `<property name="location" value="file:a.properties"/>`
	const props = `<property name="properties"><props><prop key="x.y">local</prop></props></property>`
	write(t, map[string]string{"a.properties": "x.y=a\n", "b.properties": "x.y=b\n", "conf/c.properties": "x.y=c"})
	for configurer, want := range map[string]string{
		bean(older, location):       "a",
		bean(newer, location):       "environment",
		bean(older, location+props): "a",
		bean(older, props):          "local",
		bean(older, location+props+`<property name="localOverride" value="true"/>`):                                 "local",
		bean(older, location+`<property name="systemPropertiesModeName" value="SYSTEM_PROPERTIES_MODE_OVERRIDE"/>`): "environment",
		`<property-placeholder location="file:a.properties"/>`:                                                      "environment",
		`<property-placeholder location="file:a.properties, file:b.properties" system-properties-mode="FALLBACK"/>`: "b",
		`<property-placeholder location="c.properties" system-properties-mode="FALLBACK"/>`:                         "c",
		`<property-placeholder location="classpath:c.properties" system-properties-mode="FALLBACK"/>`:               "c",
		bean(newer, location+`<property name="localOverride" value="true"/>`):                                       "a",
		`<property-placeholder/>`: "environment",
	} {
		doc := `<beans>` + configurer + `<broker brokerName="${x.y}"/></beans>`
		if err := os.WriteFile("conf/activemq.xml", []byte(doc), 0o644); err != nil {
			t.Fatal(err)
		}
		src := Sources{File: "conf/activemq.xml", Environ: []string{"x.y=environment"}}
		if cfg, _, err := Load(src); err != nil || cfg.BrokerName != want {
			t.Errorf("%s: got %+v, %v; want %s", configurer, cfg, err, want)
		}
		src.Define = map[string]string{"x.y": "defined"}
		if cfg, _, err := Load(src); err != nil || cfg.BrokerName != "defined" {
			t.Errorf("%s with -D: got %+v, %v", configurer, cfg, err)
		}
	}
}

// TestRelaxedNames: the newer configurers find lager.memory as LAGER_MEMORY.
func TestRelaxedNames(t *testing.T) {
	for configurer, found := range map[string]bool{
		`<bean class="org.springframework.context.support.PropertySourcesPlaceholderConfigurer"/>`: true,
		`<bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer"/>`:   false,
	} {
		doc := `<beans>` + configurer + `<broker brokerName="${lager-1.name:none}"/></beans>`
		cfg, _, err := Load(Sources{document: []byte(doc), Environ: []string{"LAGER_1_NAME=depot"}})
		if err != nil || (cfg.BrokerName == "depot") != found {
			t.Errorf("%s: got %+v, %v", configurer, cfg, err)
		}
	}
}

// Placeholders in the syntax of other programs are refused.
func TestForeignPlaceholders(t *testing.T) {
	for text, want := range map[string]string{
		"${BROKER:-orders}": "write ${BROKER:orders}", "${env:DATA}": "write ${DATA}", "${systemProperties:a.b}": "write ${a.b}", "${a:-1}": "", "${a:b-c}": "",
	} {
		_, report := reportOf(t, `<broker brokerName="`+text+`"/>`)
		if refused := strings.Contains(report, "refused: "); refused != (want != "") || !strings.Contains(report, want) {
			t.Errorf("%s: want %q, got %s", text, want, report)
		}
	}
}

// Definitions that have no effect are reported.
func TestDefinitions(t *testing.T) {
	write(t, map[string]string{
		"a.properties":      "name=\"orders\"\ndir=srv  # big disk\n",
		"conf/activemq.xml": `<beans><property-placeholder location="file:a.properties"/><broker brokerName="${name}" dataDirectory="${activemq.data}/${dir}"/></beans>`,
	})
	_, report, err := Load(Sources{File: "conf/activemq.xml", Define: map[string]string{"activemq.dta": "x"}, Options: []string{"-Dactivemq.data=/elsewhere"}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report.Warnings() {
		got = append(got, report.Text(f))
	}
	for _, want := range []string{"did you mean activemq.data?", "warning: ${name}: its value has quotes", "warning: ${dir}", "set the variable ACTIVEMQ_DATA"} {
		if !strings.Contains(strings.Join(got, "\n"), want) {
			t.Errorf("%q is not reported: %q", want, got)
		}
	}
}

// The data directory is next to conf regardless of the working directory.
func TestDataBesideConf(t *testing.T) {
	write(t, map[string]string{"mq/conf/activemq.xml": `<broker/>`, "elsewhere/data/store/IDENTITY": ""})
	wd, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, base, want string }{
		{"mq", "", "mq/data"}, {".", "", "mq/data"}, {".", filepath.Join(wd, "base"), "base/data"}, {"elsewhere", "", "mq/data"},
	} {
		t.Chdir(filepath.Join(wd, c.dir))
		cfg, _, err := Load(Sources{File: filepath.Join(wd, "mq/conf/activemq.xml"), Environ: []string{"ACTIVEMQ_BASE=" + c.base}})
		if err != nil || cfg.DataDir != filepath.Join(wd, c.want) {
			t.Errorf("%+v: got %+v, %v", c, cfg, err)
		}
	}
	write(t, map[string]string{"conf/activemq.xml": `<broker/>`, "old/conf/activemq.xml": `<broker dataDirectory="${activemq.base}/data"/>`, "old/conf/data/store/IDENTITY": ""})
	if wd, err = os.Getwd(); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{"conf": "data", "old/conf": "old/data"} {
		t.Chdir(filepath.Join(wd, dir))
		cfg, _, err := Load(Sources{File: "activemq.xml"})
		if err != nil || cfg.DataDir != filepath.Join(wd, want) {
			t.Errorf("from within %s: got %+v, %v", dir, cfg, err)
		}
	}
}

func TestProperties(t *testing.T) {
	got := map[string]string{}
	parseProperties("colon=orders\\:eu\nletters=\\u8ba2\\u5355\nfolded=or\\\r\n   ders\n# lies in D:\\mq\\\nafter=late\ntwo\\ words : x\\\\\n  last\\", got)
	want := map[string]string{"colon": "orders:eu", "letters": "订单", "folded": "orders", "after": "late", "two words": `x\`, "last": ""}
	for name, value := range want {
		if got[name] != value {
			t.Errorf("%s is %q, want %q", name, got[name], value)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %q", got)
	}
}

// TestCharacterSets reads files as editors save them.
func TestCharacterSets(t *testing.T) {
	utf16 := func(s string, big bool) string {
		out := []byte{0xff, 0xfe}
		if big {
			out = []byte{0xfe, 0xff}
		}
		for _, r := range s {
			if big {
				out = append(out, byte(r>>8), byte(r))
			} else {
				out = append(out, byte(r), byte(r>>8))
			}
		}
		return string(out)
	}
	const head = `<?xml version="1.0" encoding="`
	for name, doc := range map[string]string{
		"UTF-16":        utf16(head+`UTF-16"?><broker brokerName="ü"/>`, false),
		"UTF-16, big":   utf16(`<broker brokerName="ü"/>`, true),
		"UTF-8, marked": "\xef\xbb\xbf" + `<broker brokerName="ü"/>`,
		"windows-1252":  head + `windows-1252"?><broker brokerName="` + "\xfc\"/>",
		"Cp1252":        head + `Cp1252"?><broker brokerName="` + "\xfc\"/>",
		"ISO-8859-1":    head + `ISO-8859-1"?><broker brokerName="` + "\xfc\"/>",
		"GB2312":        head + `GB2312"?><broker brokerName="` + "\xa8\xb9\"/>",
		"mark wins":     "\xef\xbb\xbf" + head + `ISO-8859-1"?><broker brokerName="ü"/>`,
		"in a comment":  "<!-- M\xfcller -->" + `<broker brokerName="ü"/>`,
		"US-ASCII":      head + `US-ASCII"?><!-- Müller --><broker brokerName="&#252;"/>`,
		"GBK":           head + `GBK"?><broker brokerName="` + "\xa8\xb9\"/>",
	} {
		if cfg, report := reportOf(t, doc); cfg == nil || cfg.BrokerName != "ü" {
			t.Errorf("%s: got %+v: %s", name, cfg, report)
		}
	}
}

func TestWrongCharacterSetIsRefused(t *testing.T) {
	const head = `<?xml version="1.0" encoding="`
	for doc, want := range map[string]string{
		"<!-- \xfc\r\n-->\r\n<broker brokerName=\"\xfc\"/>":    "line 3: a character is not valid",
		head + "Shift_JIS\"?>\n<broker brokerName=\"\x81 \"/>": "line 2: a character is not valid",
		"<\x00a\x00/\x00>\x00":                                 "line 1: a character is not valid",
		head + `utf-16"?><broker/>`:                            `line 1: the file is not in its declared character set "utf-16"`,
		head + "US-ASCII\"?>\n<broker brokerName=\"ü\"/>":      "line 2: a character is not valid",
		head + "ascii\"?>\n<broker brokerName=\"\xfc\"/>":      "line 2: a character is not valid",
		head + `IBM850"?><broker/>`:                            `line 1: unknown character set "IBM850"`,
	} {
		if _, err := parseTree([]byte(doc)); err == nil || !strings.HasPrefix(err.Error(), want) || !strings.Contains(err.Error(), "as UTF-8") {
			t.Errorf("%q: got %v, want %s", doc, err, want)
		}
	}
}

// Each syntax error says how to fix the file.
func TestSyntax(t *testing.T) {
	for doc, want := range map[string]string{
		"<broker brokerName=\u201corders\u201d/>":                 "“ (U+201C) is not an XML quotation mark",
		"<broker\u00a0brokerName=\"orders\"/>":                    "U+00A0",
		"<broker>\n<!-- where\n</broker>\n":                       "the comment of line 2 has no -->",
		`<broker brokerName="a&b"/>`:                              "write &amp;",
		"<broker>\r<plugins>\r<myPlugin/></plugins></broker>":     ":3: refused",
		"tickTime=2000\nclientPort=2181":                          "a ZooKeeper configuration",
		" \n":                                                     "it is empty",
		"a.b=c":                                                   "a properties file",
		`<beans><import resource="b.xml"/></beans>`:               "line 1 imports b.xml",
		"<beans>\n<beans profile=\"a\"><broker/></beans></beans>": "the nested <beans> of line 2",
		`<?xml version="1.0" encoding="ISO-8859-1"?><broker brokerName="ü"/>`:                                                       "looks like UTF-8",
		"<broker brokerName=\"\xfc\"/>":                                                                                             "save the file as UTF-8",
		`<broker brokerName="a&nbsp;b"/>`:                                                                                           "the entity is not declared",
		"<broker>\n<!\u2013 where \u2013></broker>":                                                                                 "line 2: <!\u2013 where",
		"<broker><transportConnectors>\ntransportConnector uri=\"stomp://:1\"/></transportConnectors></broker>":                     "a missing <",
		`<!DOCTYPE a [<!ENTITY x SYSTEM "/etc/passwd">]><broker brokerName="&x;"/>`:                                                 "external entities are not read",
		`<!DOCTYPE a [<!ENTITY x "` + strings.Repeat("x", 60_000) + `">]><broker brokerName="` + strings.Repeat("&x;", 100) + `"/>`: "after its entities are expanded",
	} {
		if _, report := reportOf(t, doc); !strings.Contains(report, want) {
			t.Errorf("%.80s: got %.300s, want %q", doc, report, want)
		}
	}
	const entities = `<!DOCTYPE a [<!ENTITY x "ord&y;"><!ENTITY y "er&#x73;"><!ENTITY x "other">]>`
	if cfg, report := reportOf(t, entities+`<broker brokerName="&x;"/>`); cfg == nil || cfg.BrokerName != "orders" {
		t.Errorf("entities: got %+v: %s", cfg, report)
	}
}
