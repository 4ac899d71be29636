package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/access"
)

// loginVariables holds the names of two environment variables that define a user and a password, as
// in ActiveMQ's container image. The values are used literally, without placeholder expansion or
// XML parsing, so they may contain any character.
type loginVariables struct{ user, password string }

var (
	connectionLogin = loginVariables{"ACTIVEMQ_CONNECTION_USER", "ACTIVEMQ_CONNECTION_PASSWORD"}
	webLogin        = loginVariables{"ACTIVEMQ_WEB_USER", "ACTIVEMQ_WEB_PASSWORD"}
	webAdminLogin   = loginVariables{"ACTIVEMQ_WEB_ADMIN_NAME", "ACTIVEMQ_WEB_ADMIN_PASSWORD"} // Testcontainers for Go sets these
	jmxLogin        = loginVariables{"ACTIVEMQ_JMX_USER", "ACTIVEMQ_JMX_PASSWORD"}
)

// environmentLogins applies the login variables of the environment. Each variable that is set gets
// a finding, unless the configuration file refers to it as a placeholder.
func (l *loader) environmentLogins() {
	if name, password, ok := l.login(connectionLogin); ok {
		l.connectionUser(name, password)
	}
	web := webLogin
	if l.variables[web.user]+l.variables[web.password] == "" {
		web = webAdminLogin
	} else if _, _, ok := l.login(webAdminLogin); ok {
		l.report.add(Finding{What: webAdminLogin.user, Verdict: Ignored, Reason: web.user + " takes precedence"})
	}
	if name, password, ok := l.login(web); ok {
		l.webUser(web, name, password)
	}
	if _, _, ok := l.login(jmxLogin); ok {
		l.report.add(Finding{What: jmxLogin.user, Verdict: Ignored, Reason: "there is no JMX port. Jolokia on port 8161 serves the same beans to " + webLogin.user})
	}
}

// login returns the user name and the password from a pair of variables. If only one of them is
// set, it adds a refusal and returns false. An empty variable counts as not set.
func (l *loader) login(v loginVariables) (name, password string, ok bool) {
	name, password = l.variables[v.user], l.variables[v.password]
	refuse := func(subject, reason string) { l.report.add(Finding{What: subject, Verdict: Refused, Reason: reason}) }
	const incomplete = "%s is empty or not set: set both variables, or neither"
	switch {
	case name == "" && password == "", l.fileUsesLogin(v):
	case name == "":
		refuse(v.password, fmt.Sprintf(incomplete, v.user))
	case password == "":
		refuse(v.user, fmt.Sprintf(incomplete, v.password))
	case isBlank(password):
		refuse(v.password, errBlank.Error())
	case access.CheckHash(password) != nil:
		refuse(v.password, access.CheckHash(password).Error())
	default:
		return name, password, true
	}
	return "", "", false
}

// fileUsesLogin reports whether the file has a login plugin and refers to the password variable itself.
func (l *loader) fileUsesLogin(v loginVariables) bool {
	return l.target.access.loginLine != 0 && l.isPlaceholder(v.password) && (l.variables[v.user] == "" || l.isPlaceholder(v.user))
}

func (l *loader) isPlaceholder(name string) bool { return l.props != nil && l.props.used[name] }

func (l *loader) connectionUser(name, password string) {
	a := &l.target.access
	if a.loginLine != 0 {
		l.report.add(Finding{What: connectionLogin.user, Verdict: Refused,
			Reason: fmt.Sprintf("the file has a login plugin on %s: add the user there and unset the variables, or remove the plugin", l.report.line(a.loginLine))})
		return
	}
	a.users = access.NewUsers()
	a.users.Add(name, password, "")
	a.login = a.users
	l.report.add(Finding{What: connectionLogin.user, Verdict: Mapped, Reason: "every connector requires this login"})
}

func (l *loader) webUser(v loginVariables, name, password string) {
	f := Finding{What: v.user, Verdict: Mapped, Reason: "the administrator of the console"}
	switch {
	case strings.Contains(name, ":"):
		f.Verdict, f.Reason = Refused, "HTTP does not allow a colon in a user name"
	case access.IsStock(password) && slices.ContainsFunc(l.target.cfg.Console.Ports, func(p ConsolePort) bool { return !isLoopback(p.Bind) }):
		f.Warning, f.Reason = true, "the password is well known, so anybody who reaches the console port is its administrator"
	case l.target.cfg.Console.Users != nil:
		f.Warning, f.Reason = true, "this login replaces the console users that jetty.xml names"
	}
	l.report.add(f)
	users := access.NewUsers()
	users.AddChosen(name, password, "admin,admins,user,users") // the roles in the stock files of ActiveMQ 5 and 6
	l.target.cfg.Console.Users = &access.Guard{Login: users}
}
