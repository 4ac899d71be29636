package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/properties"
	"github.com/quorate/quorate/sslcontext"
)

// A Console is where monitors, and people with a browser, reach a node.
type Console struct {
	Ports []ConsolePort // none: nowhere
	Users *access.Guard // that jetty.xml names, whose groups are roles; nil: there are none
	Asked bool          // the file or a flag says where; else a port that is taken is nobody's loss

	Proxies []netip.Prefix // load balancers that send a PROXY header
}

// A ConsolePort is one that it listens on.
type ConsolePort struct {
	Bind string // host:port
	TLS  *sslcontext.Context
}

// consolePort is ActiveMQ's.
const consolePort = "8161"

var consoleKeys = []Key{
	{Name: "console.bind", Flag: "console", Env: "QUORATE_CONSOLE",
		Type: "address", Without: "what the imported `jetty.xml` says; else port 8161, on loopback if no connector is open to others", Since: next,
		set: setConsole,
		Doc: "Where the web console, Jolokia, the JSON API, the metrics and the health checks answer, on every node. `off`: nowhere. Users and TLS are those of `jetty.xml`."},
}

func setConsole(t *target, s string) (string, error) {
	if slices.Contains([]string{"off", "none", "no", "false", "disabled"}, strings.ToLower(strings.TrimSpace(s))) {
		t.console = given{off: true}
		return "", nil
	}
	a, err := hostPort(s, consolePort)
	if err != nil {
		return "", err
	}
	t.console = given{bind: a}
	return "", nil
}

// A jetty is what a jetty.xml says of the console.
type jetty struct {
	by         *element // the <import>
	host, port string
	ports      []ConsolePort
	realm      string // path of the users
	login      string // entry of login.config, which ActiveMQ has in its place from 6.0 on
}

// jettyFile reads the jetty.xml that an activemq.xml imports: ports, TLS and users. All else in it
// concerns a web server that is not here.
func (l *loader) jettyFile(e *element, resource, dir string) error {
	path, data, err := l.importData(resource, dir)
	if err != nil {
		return err
	}
	root, err := parseTree(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	j := &jetty{by: e}
	l.jetty = j
	each(root, "bean", func(b *element) { l.jettySettings(j, b) })
	var wrong error
	each(root, "bean", func(b *element) {
		if err := l.jettyConnector(j, b); err != nil && wrong == nil {
			wrong = fmt.Errorf("%s: line %d: %w", path, b.line, err)
		}
	})
	return wrong
}

// each calls f for all elements of a name, whatever they stand in.
func each(e *element, name string, f func(*element)) {
	if e.name == name {
		f(e)
	}
	for _, c := range e.children {
		each(c, name, f)
	}
}

// beanProperty returns a property of a bean, as an attribute or an element, with ${name} replaced.
func (l *loader) beanProperty(b *element, name string) (string, error) {
	for _, p := range b.children {
		if p.name != "property" || !strings.EqualFold(p.attr("name"), name) {
			continue
		}
		text := p.attr("value")
		for _, v := range p.children {
			if v.name == "value" {
				text = string(v.text)
			}
		}
		text, err := l.props.expand(strings.TrimSpace(text))
		return text, discreet(err)
	}
	return "", nil
}

// systemProperty finds how a connector refers to what the bean before it has set.
var systemProperty = regexp.MustCompile(`^#\{\s*systemProperties\[\s*['"]([^'"]+)['"]\s*\]\s*\}$`)

// jettySettings takes what connectors refer to, and the users.
func (l *loader) jettySettings(j *jetty, b *element) {
	class := b.attr("class")
	switch {
	case strings.HasSuffix(class, ".WebConsolePort"):
		j.host, _ = l.beanProperty(b, "host") // what is wrong with it is seen where it is used
		j.port, _ = l.beanProperty(b, "port")
	case strings.HasSuffix(class, ".HashLoginService"):
		j.realm, _ = l.beanProperty(b, "config")
	case strings.HasSuffix(class, ".JAASLoginService"):
		name, _ := l.beanProperty(b, "name")
		entry, _ := l.beanProperty(b, "loginModuleName")
		j.login = cmp.Or(entry, name)
	}
}

// jettyConnector takes a port.
func (l *loader) jettyConnector(j *jetty, b *element) error {
	switch class := b.attr("class"); {
	case strings.HasSuffix(class, ".JettyServerBean"):
		return l.jettyServer(j, b)
	case !strings.HasSuffix(class, "Connector") || !strings.Contains(class, "jetty"):
		return nil
	}
	var at [2]string
	for i, name := range []string{"host", "port"} {
		text, err := l.beanProperty(b, name)
		if err != nil {
			return err
		}
		if m := systemProperty.FindStringSubmatch(text); m != nil {
			given, _ := l.props.lookup(m[1])
			text = cmp.Or(given, map[string]string{"jetty.host": j.host, "jetty.port": j.port}[m[1]])
		}
		at[i] = text
	}
	port, err := consoleNumber(cmp.Or(at[1], consolePort))
	if err != nil {
		return err
	}
	p := ConsolePort{Bind: net.JoinHostPort(cmp.Or(at[0], "0.0.0.0"), port)}
	secure, err := l.jettyTLS(b)
	if err != nil {
		return err
	}
	p.TLS = secure
	j.ports = append(j.ports, p)
	return nil
}

// consoleNumber checks the number of a port.
func consoleNumber(port string) (string, error) {
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		return "", fmt.Errorf("port %q: want a number up to 65535", clip(port))
	}
	return port, nil
}

// jettyTLS returns the certificates of a port, nil if it has none: those of the bean itself, as older
// versions have them, or of the one in it.
func (l *loader) jettyTLS(connector *element) (*sslcontext.Context, error) {
	var s sslcontext.Settings
	var wrong error
	each(connector, "bean", func(b *element) {
		for _, p := range []struct {
			names []string
			field *string
		}{
			{[]string{"keyStorePath", "keystore", "keyStore"}, &s.KeyStore.Path}, {[]string{"keyStorePassword", "password"}, &s.KeyStore.Password},
			{[]string{"keyManagerPassword", "keyPassword"}, &s.KeyPassword},
			{[]string{"trustStorePath", "truststore"}, &s.TrustStore.Path}, {[]string{"trustStorePassword", "trustPassword"}, &s.TrustStore.Password},
		} {
			for _, name := range p.names {
				text, err := l.beanProperty(b, name)
				if err == nil && text != "" {
					*p.field, err = l.decrypt("", text)
				}
				if err != nil && wrong == nil {
					wrong = err
				}
			}
		}
	})
	if wrong != nil || s.KeyStore.Path == "" {
		return nil, wrong
	}
	s.KeyStore.Path = l.resource(FilePath(s.KeyStore.Path))
	if s.TrustStore.Path != "" {
		s.TrustStore.Path = l.resource(FilePath(s.TrustStore.Path))
	}
	return sslcontext.Open(s)
}

// console settles where the console answers, and to whom.
func (l *loader) console() {
	c, to := &l.target.cfg.Console, l.target.console
	if j := l.jetty; j != nil {
		c.Ports, c.Asked = j.ports, len(j.ports) > 0
		if err := l.consoleUsers(j); err != nil {
			l.report.add(Finding{Line: j.by.line, What: "jetty-realm.properties", Verdict: Refused, Reason: "the users of the console are not known: " + err.Error()})
		}
	}
	switch {
	case to.off:
		c.Ports = nil
	case to.bind != "":
		p := ConsolePort{Bind: to.bind}
		if len(c.Ports) > 0 {
			p.TLS = c.Ports[0].TLS
		}
		c.Ports, c.Asked = []ConsolePort{p}, true
	case c.Ports == nil:
		host := "127.0.0.1"
		if slices.ContainsFunc(l.target.cfg.Transports, func(t Connector) bool { return !isLoopback(t.Bind) }) {
			host = "0.0.0.0"
		}
		c.Ports = []ConsolePort{{Bind: net.JoinHostPort(host, consolePort)}}
	}
}

// consoleUsers finds the users of the console. A jetty-realm.properties has them as "name: password, role, role".
func (l *loader) consoleUsers(j *jetty) error {
	if j.login != "" {
		if chain := l.realm(j.by, j.login, false); chain != nil {
			l.target.cfg.Console.Users = &access.Guard{Login: chain}
		}
		return nil
	}
	if j.realm == "" {
		return nil
	}
	path := l.resource(FilePath(j.realm))
	data, err := l.readAccess(path)
	if err != nil {
		return err
	}
	users := access.NewUsers()
	for _, p := range properties.Parse(data) {
		secret, roles, _ := strings.Cut(p.Value, ",")
		password, err := l.decrypt("", strings.TrimSpace(secret))
		if err == nil {
			password, err = plainPassword(password)
		}
		if err != nil {
			return fmt.Errorf("%s: line %d: %w", path, p.Line, err)
		}
		users.Add(p.Name, password, roles)
	}
	l.target.cfg.Console.Users = &access.Guard{Login: users}
	return nil
}

// plainPassword undoes what Jetty calls obfuscation. The hashes that it knows are broken.
func plainPassword(text string) (string, error) {
	switch kind, rest, _ := strings.Cut(text, ":"); kind {
	case "MD5", "CRYPT":
		return "", fmt.Errorf("a password as %s can be guessed: write what `quorate password hash` prints", kind)
	case "OBF":
		return unobfuscate(rest)
	}
	return text, nil
}

var errObfuscated = errors.New("the password behind OBF: is not complete")

// unobfuscate reads groups of four digits to the base of 36, each of which is the sum and the difference
// of a byte and the one opposite to it; a U stands before a byte that is alone.
func unobfuscate(text string) (string, error) {
	var out []byte
	for len(text) > 0 {
		alone := text[0] == 'U'
		if alone {
			text = text[1:]
		}
		if len(text) < 4 {
			return "", errObfuscated
		}
		n, err := strconv.ParseInt(text[:4], 36, 32)
		if err != nil {
			return "", errObfuscated
		}
		if text = text[4:]; alone {
			out = append(out, byte(n>>8))
		} else {
			out = append(out, byte((n/256+n%256-254)/2))
		}
	}
	return string(out), nil
}
