package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/sslcontext"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// A Console configures the HTTP ports for the web console, the APIs and monitoring.
type Console struct {
	Ports []ConsolePort // empty if the console is disabled
	Users *access.Guard // the users from jetty.xml, whose groups are roles; nil if there are none
	Asked bool          // the ports were configured explicitly; otherwise a port in use is not an error

	Policy *webaccess.Policy // access restrictions from jetty.xml and jolokia-access.xml; nil if there are none

	Proxies []netip.Prefix // load balancers that send a PROXY header
}

// A ConsolePort is one listening address of the console.
type ConsolePort struct {
	Bind  string // host:port
	TLS   *sslcontext.Context
	Terms *sslcontext.Terms // client certificates, protocols and cipher suites; nil: the defaults
}

// consolePort is the default port of ActiveMQ's web console.
const consolePort = "8161"

var consoleKeys = []Key{
	{Name: "console.bind", Flag: "console", Env: "QUORATE_CONSOLE",
		Type: "address", Without: "the ports in the imported `jetty.xml`; otherwise port 8161, on the loopback interface if all connectors are",
		set: setConsole,
		Doc: "Listen address of the web console, Jolokia, the JSON API, the metrics and the health checks, or `off`. Every node opens this port. Users, TLS, role constraints and address lists come from `jetty.xml`."},
}

func setConsole(t *target, s string) (string, error) {
	if slices.Contains([]string{"off", "none", "no", "false", "disabled"}, strings.ToLower(strings.TrimSpace(s))) {
		t.console = bindOverride{off: true}
		return "", nil
	}
	a, err := hostPort(s, consolePort)
	if err != nil {
		return "", err
	}
	t.console = bindOverride{bind: a}
	return "", nil
}

// consolePolicy returns the restrictions of the console, for the loader to fill.
func (l *loader) consolePolicy() *webaccess.Policy {
	c := &l.target.cfg.Console
	if c.Policy == nil {
		c.Policy = &webaccess.Policy{}
	}
	return c.Policy
}

// console resolves the ports and the users of the console.
func (l *loader) console() {
	c, to := &l.target.cfg.Console, l.target.console
	if j := l.jetty; j != nil {
		j.interpret()
		c.Ports, c.Asked = j.ports, len(j.ports) > 0
		if err := l.consoleUsers(j); err != nil {
			l.report.add(Finding{Line: j.by.line, What: "jetty-realm.properties", Verdict: Refused, Reason: "cannot read the console users: " + err.Error()})
		}
	}
	switch {
	case to.off, to.bind == "" && l.jetty != nil && l.jetty.noPorts:
		c.Ports = nil
	case to.bind != "":
		p := ConsolePort{Bind: to.bind}
		for i, from := range c.Ports { // use the TLS settings of the first port, or of the TLS port if plain HTTP is refused
			if i == 0 || p.TLS == nil && c.Policy.RequireTLS {
				p.TLS, p.Terms = from.TLS, from.Terms
			}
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

// consoleUsers loads the users of the console from a JAAS entry or from jetty-realm.properties.
// Each line of that file has the form "name: password, role, role".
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
	entries, err := java.ReadProperties(data)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	users, last := access.NewUsers(), map[string]int{}
	for i, p := range entries {
		last[p.Name] = i
	}
	for i, p := range entries {
		if last[p.Name] != i { // the last entry applies, even if its password is unusable
			continue
		}
		secret, roles, _ := strings.Cut(p.Value, ",")
		password, err := l.decrypt("", strings.TrimSpace(secret))
		if err != nil {
			return fmt.Errorf("%s: line %d: %w", path, p.Line, err)
		}
		if warning := addConsoleUser(users, p.Name, password, roles); warning != "" {
			l.report.add(Finding{Line: j.by.line, What: fmt.Sprintf("%s:%d", filepath.Base(path), p.Line), Warning: true, Reason: warning})
		}
	}
	l.target.cfg.Console.Users = &access.Guard{Login: users}
	return nil
}

// addConsoleUser adds a user whose password is plain, obfuscated or hashed. It returns a warning, or "".
func addConsoleUser(users *access.Users, name, password, roles string) string {
	var err error
	if password == "" {
		err = errors.New("the password is empty")
	} else if access.IsJettyHash(password) {
		if err = users.AddJettyHash(name, password, roles); err == nil {
			return fmt.Sprintf("the password hash of %q is fast to crack: replace it with the output of `quorate password hash`", clip(name))
		}
	} else if password, err = unobfuscate(password); err == nil {
		if err = access.CheckHash(password); err == nil {
			users.Add(name, password, roles)
			return ""
		}
	}
	return fmt.Sprintf("the user %q cannot log in: %v", clip(name), err)
}
