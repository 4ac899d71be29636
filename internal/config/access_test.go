package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// loadAccess loads a configuration, even if lines are refused, and returns it with the report as
// text.
func loadAccess(t *testing.T, src Sources) (*Config, string) {
	t.Helper()
	l := newLoader(src)
	if err := l.read(); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, f := range l.report.Findings {
		b.WriteString(l.report.Text(f) + "\n")
	}
	return l.target.cfg, b.String()
}

// TestLoginFiles loads a file with login.config, users and groups in the same directory, as in a
// stock ActiveMQ installation.
func TestLoginFiles(t *testing.T) {
	cfg, report := loadAccess(t, Sources{File: "testdata/access/conf/activemq.xml"})
	if cfg.Access == nil {
		t.Fatal(report)
	}
	ann, err := cfg.Access.Enter(access.Attempt{User: "ann", Password: "a"})
	if err != nil || !slices.Equal(ann.Groups, []string{"admins", "guests", "users"}) {
		t.Fatalf("ann is %v, %v", ann, err)
	}
	bob, err := cfg.Access.Enter(access.Attempt{User: "bob", Password: "b"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		id    *access.Identity
		right access.Right
		d     access.Destination
		want  access.Answer
	}{
		{ann, access.Create, access.Destination{Kind: access.Queue, Name: "a"}, access.Answer{Allowed: true, By: "activemq.xml:9"}},
		{bob, access.Create, access.Destination{Kind: access.Queue, Name: "a"}, access.Answer{By: "activemq.xml:9"}},
		{bob, access.Write, access.Destination{Kind: access.Queue, Name: "SHARED"}, access.Answer{Allowed: true, By: "activemq.xml:10"}},
		{bob, access.Write, access.Destination{Kind: access.Topic, Name: "ActiveMQ.Advisory.Connection"}, access.Answer{Allowed: true, By: "activemq.xml:11"}},
		{bob, access.Write, access.Destination{Kind: access.Topic, Name: "a"}, access.Answer{}},
		{bob, access.Read, access.Destination{Kind: access.TempQueue, Name: "a"}, access.Answer{Allowed: true, By: "activemq.xml:14"}},
	} {
		if got := cfg.Access.Permissions.Ask(c.id, c.right, c.d); got != c.want {
			t.Errorf("%s %s %s: got %v, want %v", c.id.User, c.right, c.d, got, c.want)
		}
	}
	var files []string
	for _, f := range cfg.AccessFiles {
		files = append(files, filepath.Base(f))
	}
	if !slices.Equal(slices.Compact(files), []string{"login.config", "users.properties", "groups.properties", "jolokia-access.xml"}) {
		t.Errorf("AccessFiles = %q", files)
	}
	if !strings.Contains(report, `groups.properties:3: user "bob" is not in group "guests"`) {
		t.Errorf("no warning about the space in groups.properties: %s", report)
	}
	cfg, report = loadAccess(t, Sources{File: "testdata/access/conf/activemq.xml", Define: map[string]string{"java.security.auth.login.config": "testdata/nowhere"}})
	if cfg.Access != nil || !strings.Contains(report, "nowhere: no such file") {
		t.Errorf("without login.config: %v, %s", cfg.Access, report)
	}
}

// TestSimpleUsers loads users that are defined in activemq.xml.
func TestSimpleUsers(t *testing.T) {
	cfg, report := loadAccess(t, Sources{Environ: []string{"ANN=s3cret"}, document: []byte(`<broker><plugins>
		<simpleAuthenticationPlugin anonymousAccessAllowed="true" anonymousGroup="guests"><users>
			<authenticationUser username="ann" password="${ANN}" groups="users, admins"/>
			<authenticationUser username="bob" groups="users"/>
			<AuthenticationUser UserName="eve" password=" e" groups=""/>
		</users></simpleAuthenticationPlugin></plugins></broker>`)})
	if cfg.Access == nil {
		t.Fatal(report)
	}
	for _, c := range []struct{ user, password, groups string }{{"ann", "s3cret", "users admins"}, {"bob", "", "!"}, {"eve", " e", ""}, {"eve", "e", "!"}, {"", "", "guests"}, {"ann", "", "!"}} {
		got := "!"
		if id, err := cfg.Access.Enter(access.Attempt{User: c.user, Password: c.password}); err == nil {
			got = strings.Join(id.Groups, " ")
		}
		if got != c.groups {
			t.Errorf("%s with %q: got %q, want %q", c.user, c.password, got, c.groups)
		}
	}
	if strings.Contains(report, "s3cret") || !strings.Contains(report, `"bob">: the user has no password`) {
		t.Errorf("got %s", report)
	}
}

// A misplaced security element prevents the node from starting, as it does in ActiveMQ.
func TestMisplacedSecurityIsRefused(t *testing.T) {
	around := func(within, lock string) string {
		open, end := "", ""
		for name := range strings.FieldsSeq(within) {
			open, end = open+"<"+name+">", "</"+name+">"+end
		}
		return "<broker>" + open + lock + end + "</broker>"
	}
	known := []string{`<simpleAuthenticationPlugin/>`, `<SimpleAuthenticationPlugin/>`, `<authorizationEntry queue="a"/>`, `<messageAuthorizationPolicy/>`, `<shiroPlugin/>`,
		`<bean class="org.apache.activemq.security.JaasAuthenticationPlugin"/>`}
	others := []string{`<connectionLimitPlugin/>`, `<bean class="com.example.IPAuthenticationBroker"/>`}
	for within, locks := range map[string][]string{
		"": slices.Concat(known, others), "transportConnectors": slices.Concat(known, others), "destinationPolicy": slices.Concat(known, others), "systemUsage systemUsage": slices.Concat(known, others),
		"services": known, "managementContext": known, "jmsBridgeConnectors": known, "shutdownHooks": known, "plugins statisticsBrokerPlugin": known, "plugins redeliveryPlugin": known,
		"persistenceAdapter kahaDB": known, "destinationInterceptors": known, "sslContext": known,
	} {
		for _, lock := range locks {
			l := newLoader(Sources{document: []byte(around(within, lock))})
			if err := l.read(); err == nil && len(l.report.Refused()) == 0 {
				t.Errorf("%s in <%s> is not refused", lock, within)
			}
		}
	}
}

// The report warns about connectors on which a certificate login is impossible.
func TestLoginsByCertificate(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.properties": "ann=CN=ann\n",
		"login.config": `c { org.apache.activemq.jaas.TextFileCertificateLoginModule required
			org.apache.activemq.jaas.textfiledn.user=a.properties org.apache.activemq.jaas.textfiledn.group=a.properties; };`,
	} {
		ca.File(t, dir, name, []byte(text))
	}
	root := ca.New(t, "root")
	keys, trust := ca.File(t, dir, "keys.pem", root.Issue(t, "broker").PEM(t)), ca.File(t, dir, "trust.pem", ca.Certificates(root.Cert))
	for plugin, want := range map[string]string{
		`<jaasCertificateAuthenticationPlugin configuration="c"/>`:               "plain silent",
		`<jaasDualAuthenticationPlugin configuration="c" sslConfiguration="c"/>`: "silent",
	} {
		file := ca.File(t, dir, "activemq.xml", fmt.Appendf(nil, `<broker><sslContext><sslContext keyStore="%s" trustStore="%s"/></sslContext><plugins>%s</plugins><transportConnectors>
			<transportConnector name="plain" uri="stomp://127.0.0.1:0"/><transportConnector name="silent" uri="ssl://127.0.0.1:0"/>
			<transportConnector name="asks" uri="stomp+ssl://127.0.0.1:0?wantClientAuth=true"/></transportConnectors></broker>`, keys, trust, plugin))
		cfg, report := loadAccess(t, Sources{File: file})
		if cfg.Access == nil {
			t.Fatal(report)
		}
		if idle := strings.Contains(report, "a.properties cannot authenticate any client, because it receives only passwords"); idle != strings.Contains(plugin, "Dual") {
			t.Errorf("%s: wrong warning about a certificate module that receives passwords: %s", plugin, report)
		}
		var closed []string
		for line := range strings.Lines(report) {
			if before, _, ok := strings.Cut(line, ": no client can log in on this connector"); ok {
				closed = append(closed, before[strings.LastIndexByte(before, ' ')+1:])
			}
		}
		if got := strings.Join(closed, " "); got != want {
			t.Errorf("%s: warnings for the connectors %q, want %q", plugin, got, want)
		}
	}
}

// A refused line is not quoted if it may contain a secret under a misspelt name or in a
// placeholder.
func TestSecretsAreNotRepeated(t *testing.T) {
	for _, attr := range []string{`pasword="s3cret"`, `pw="s3cret"`, `password="${ANN:-s3cret}"`, `password="${s3cret"`} {
		_, report := loadAccess(t, Sources{document: []byte(`<broker><plugins><simpleAuthenticationPlugin><users>
			<authenticationUser username="ann" ` + attr + `/></users></simpleAuthenticationPlugin></plugins></broker>`)})
		if !strings.Contains(report, "refused: authenticationUser p") || strings.Contains(report, "s3cret") {
			t.Errorf("%s: %s", attr, report)
		}
	}
}

// A security setting that cannot be applied as written prevents the node from starting.
func TestInvalidSecurityIsRefused(t *testing.T) {
	const login = `<simpleAuthenticationPlugin anonymousAccessAllowed="true"/>`
	permit := func(entries string) string {
		return login + `<authorizationPlugin><map><authorizationMap>` + entries + `</authorizationMap></map></authorizationPlugin>`
	}
	entry := func(attrs string) string {
		return permit(`<authorizationEntries><authorizationEntry ` + attrs + `/></authorizationEntries>`)
	}
	for inside, want := range map[string]string{
		login + `<jaasAuthenticationPlugin/>`:                              "already a login plugin on line 1",
		permit("") + `<authorizationPlugin/>`:                              "already an authorizationPlugin on line 1",
		`<authorizationPlugin/>`:                                           "authorization requires a login plugin",
		`<jaasAuthenticationPlugin configuraton="x"/>`:                     "did you mean configuration? It may affect authentication",
		`<simpleAuthenticationPlugin><user/></simpleAuthenticationPlugin>`: "unknown element in <simpleAuthenticationPlugin>",
		`<simpleAuthenticationPlugin><users><authenticationUser name="a" password="b"/></users></simpleAuthenticationPlugin>`:          "did you mean username?",
		`<simpleAuthenticationPlugin><users><authenticationUser username="a" password="ENC(x)"/></users></simpleAuthenticationPlugin>`: "encrypted values cannot be read",
		`<simpleAuthenticationPlugin><users><authenticationUser username="" password="x"/></users></simpleAuthenticationPlugin>`:       "the username attribute is missing or empty",
		`<simpleAuthenticationPlugin><userPasswords/></simpleAuthenticationPlugin>`:                                                    "as <authenticationUser> elements",
		login + `</plugins><plugins authenticateUsers="true">`:                                                                         "it may be a security setting",
		login + `<property name="x"/>`:            "unknown plugin",
		entry(`read="a"`):                         "the entry names no destination",
		entry(`queue="a" topic="a"`):              "write two entries",
		entry(`queue="a.>.b" read="a"`):           "the pattern can never match",
		entry(`queue="a" reads="a"`):              "did you mean read?",
		entry(`queue="a" groupClass="x.User"`):    "granted only to groups",
		entry(`queue="${nowhere}"`):               "${nowhere} is not defined",
		permit(`<authorizationEntry queue="a"/>`): "it may affect authentication or permissions",
		login + `<authorizationPlugin><map><lDAPAuthorizationMap/></map></authorizationPlugin>`:                                "use cachedLDAPAuthorizationMap",
		login + `<authorizationPlugin><map><cachedLDAPAuthorizationMap queueSearchBse="x"/></map></authorizationPlugin>`:       "did you mean queueSearchBase?",
		login + `<authorizationPlugin><map><cachedLDAPAuthorizationMap connectionURL="http://x"/></map></authorizationPlugin>`: "use ldap://HOST",
		login + `<authorizationPlugin><map><cachedLDAPAuthorizationMap connectionPassword=""/></map></authorizationPlugin>`:    "both required",
		`<jaasCertificateAuthenticationPlugin/>`:        "cannot load the login modules",
		`<jaasDualAuthenticationPlugin sslConfig="x"/>`: "did you mean sslConfiguration?",
	} {
		_, report := loadAccess(t, Sources{document: []byte(`<broker><plugins>` + inside + `</plugins></broker>`)})
		found := slices.ContainsFunc(strings.Split(report, "\n"), func(l string) bool { return strings.Contains(l, "refused: ") && strings.Contains(l, want) })
		if !found {
			t.Errorf("%s\ngot  %s\nwant it refused: %s", inside, report, want)
		}
	}
}

// A login plugin takes effect in every place where Spring accepts it.
func TestSecurityPluginLocations(t *testing.T) {
	const users = `<users><authenticationUser username="a" password="b"/></users>`
	for _, doc := range []string{
		`<broker><plugins><simpleAuthenticationPlugin>` + users + `</simpleAuthenticationPlugin></plugins></broker>`,
		`<broker><plugins><bean class="org.apache.activemq.security.SimpleAuthenticationPlugin"/></plugins></broker>`,
		`<broker><Plugins><SimpleAuthenticationPlugin/></Plugins></broker>`,
		`<broker plugins="#gate"/><simpleAuthenticationPlugin id="gate">` + users + `</simpleAuthenticationPlugin>`,
		`<broker><plugins><ref bean="gate"/></plugins></broker><simpleAuthenticationPlugin id="gate"/>`,
	} {
		cfg, report := reportOf(t, "<beans>"+doc+"</beans>")
		if cfg == nil || cfg.Access == nil {
			t.Errorf("%s: got %+v: %s", doc, cfg, report)
			continue
		}
		if _, err := cfg.Access.Enter(access.Attempt{User: "", Password: ""}); err == nil {
			t.Errorf("%s accepts a client without a login", doc)
		}
	}
}

// An unreadable trust store prevents the node from starting, because no LDAP login would be
// possible.
func TestLDAPUsesJavaTrustStore(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"login.config": `activemq { org.apache.activemq.jaas.LDAPLoginModule required connectionURL="ldaps://directory" userSearchMatching="(uid={0})"; };`,
		"activemq.xml": `<broker><plugins><jaasAuthenticationPlugin configuration="activemq"/></plugins></broker>`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	src := Sources{File: filepath.Join(dir, "activemq.xml")}
	if cfg, report := loadAccess(t, src); cfg.Access == nil {
		t.Errorf("without a trust store: %s", report)
	}
	store := ca.File(t, dir, "trust.pem", ca.Certificates(ca.New(t, "root").Cert))
	src.Define = map[string]string{"javax.net.ssl.trustStore": store}
	if cfg, report := loadAccess(t, src); !slices.Contains(cfg.AccessFiles, store) {
		t.Errorf("a change to %s would not be detected: %s", store, report)
	}
	src.Define = map[string]string{"javax.net.ssl.trustStore": filepath.Join(dir, "nowhere.ts")}
	if cfg, report := loadAccess(t, src); cfg.Access != nil || !strings.Contains(report, "nowhere.ts") {
		t.Errorf("with a missing trust store: %s", report)
	}
}

// A Spring <property> in the broker or a connector is refused, because it may be a security
// setting.
func TestPropertyOfBroker(t *testing.T) {
	const property = `<property name="plugins"><ref bean="gate"/></property>`
	for _, doc := range []string{
		`<broker>` + property + `</broker>`,
		`<broker><transportConnectors><transportConnector uri="stomp://127.0.0.1:1">` + property + `</transportConnector></transportConnectors></broker>`,
	} {
		if cfg, report := reportOf(t, doc); cfg != nil || !strings.Contains(report, "refused: <property>") {
			t.Errorf("%s\ngot %s", doc, report)
		}
	}
}

func TestAnonymousUserNamesItsLimit(t *testing.T) {
	for limit, want := range map[string]int{"9": 9, "9, visitor=2": 2, "9, anonymous=3": 3, "visitor=2, anonymous=3": 3} {
		write(t, map[string]string{"a.xml": `<broker><plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true" anonymousUser="Visitor"/></plugins>` +
			`<systemUsage><systemUsage maxConnectionsPerUser="` + limit + `"/></systemUsage></broker>`})
		cfg, _, err := Load(Sources{File: "a.xml"})
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Quotas.UserConnections.Of("anonymous"); got != want {
			t.Errorf("%s: got %d, want %d", limit, got, want)
		}
	}
}

// In ActiveMQ 5.15.3, the second element also replaces the first one.
func TestUserWithoutPasswordReplacesEarlierDefinition(t *testing.T) {
	cfg, report := loadAccess(t, Sources{document: []byte(`<broker><plugins><simpleAuthenticationPlugin><users>` +
		`<authenticationUser username="ann" password="pw" groups="admins"/><authenticationUser username="ann" groups="guests"/>` +
		`</users></simpleAuthenticationPlugin></plugins></broker>`)})
	if id := cfg.Access.Login.Login(&access.Attempt{User: "ann", Password: "pw"}); id != nil {
		t.Errorf("the replaced definition logs in with the groups %v:\n%s", id.Groups, report)
	}
}

func TestEmptyValuesAreReported(t *testing.T) {
	user := func(password string) string {
		return `<plugins><simpleAuthenticationPlugin><users><authenticationUser username="a" password="` + password + `"/></users></simpleAuthenticationPlugin></plugins>`
	}
	const origins = `<transportConnectors><transportConnector uri="ws://127.0.0.1:61614?allowedOrigins=${EMPTY}"/></transportConnectors>`
	for inside, want := range map[string]string{
		user("${EMPTY}"): "refused: <authenticationUser>: the placeholder for the password is empty",
		user(""):         ": the password is empty",
		strings.Replace(origins, "${EMPTY}", "#{systemEnvironment['EMPTY']}", 1): "warning: ${EMPTY}: its value is empty",
		origins: "warning: ${EMPTY}: its value is empty",
	} {
		if _, report := loadAccess(t, Sources{Environ: []string{"EMPTY="}, document: []byte(`<broker>` + inside + `</broker>`)}); !strings.Contains(report, want) {
			t.Errorf("%s\ngot  %s\nwant %s", inside, report, want)
		}
	}
}

func TestBlankVariableIsRefused(t *testing.T) {
	for _, name := range []string{"QUORATE_SECURITY_TOKEN", "QUORATE_PEERS", "QUORATE_CERTIFICATE_NAME", "ACTIVEMQ_WEB_PASSWORD"} {
		environ := []string{"ACTIVEMQ_WEB_USER=a", "ACTIVEMQ_WEB_PASSWORD=b", name + "=\n"}
		if _, report := loadAccess(t, Sources{Environ: environ, document: []byte(`<broker/>`)}); !strings.Contains(report, "refused: "+name) {
			t.Errorf("%s is not refused: %s", name, report)
		}
	}
}

func TestRestrictionWithoutEffectIsReported(t *testing.T) {
	permissions := func(inside string) string {
		return `<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true"/><authorizationPlugin><map><authorizationMap>` + inside + `</authorizationMap></map></authorizationPlugin></plugins>`
	}
	for _, c := range [][2]string{
		{permissions(`<defaultEntry><authorizationEntry queue="pub.>" read="e"/></defaultEntry>`), "would grant access to other destinations"},
		{permissions(`<defaultEntry><authorizationEntry topic=">" read="e"/></defaultEntry>`), "both queues and topics"},
		{permissions(`<tempDestinationAuthorizationEntry/>`), "stay open to every user"},
		{`<transportConnectors><transportConnector uri="auto://127.0.0.1:61616/auto.protocols=stomp"/></transportConnectors>`, "begin them with a question mark"},
		{`<destinationPolicy><policyMap><defaultEntry><policyEntry queue="a.>"/></defaultEntry></policyMap></destinationPolicy>`, "applies to every destination"},
	} {
		if _, report := loadAccess(t, Sources{document: []byte(`<broker>` + c[0] + `</broker>`)}); !strings.Contains(report, c[1]) {
			t.Errorf("%s\ngot  %s\nwant %s", c[0], report, c[1])
		}
	}
}
