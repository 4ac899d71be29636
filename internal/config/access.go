package config

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/jasypt"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// accessState collects the authentication and authorization settings while the loader runs.
type accessState struct {
	login             access.Login
	permissions       *access.Permissions
	loginLine         int // line of the login plugin; 0 if there is none
	authorizationLine int

	anonymous   bool // anonymousAccessAllowed of a simpleAuthenticationPlugin
	user, group string
	users       *access.Users
	ldap        access.DirectorySettings // settings of a cachedLDAPAuthorizationMap
	ldapMap     *access.DirectoryMap     // nil if the permissions are in the file
	realm       string                   // the login.config entry of a JAAS plugin
	sslRealm    string                   // the entry that a jaasDualAuthenticationPlugin uses for TLS connections
	outgoing    []*tls.Config            // for LDAP servers and token issuers
	files       []string
	missing     []string // property files and imports that cannot be read
}

// An account is an authenticationUser.
type account struct {
	name, password, groups string
	hasPassword            bool // the element has a password attribute
}

// recordOnce stores the line of an element that may appear only once. It refuses a second
// occurrence and returns false.
func (l *loader) recordOnce(e *element, at *int, subject string) bool {
	if *at != 0 {
		l.finding(e, Refused, fmt.Sprintf("there is already %s on %s: remove one of them", subject, l.report.line(*at)))
		return false
	}
	*at = e.line
	l.finding(e, Honoured, "")
	return true
}

// users reads a simpleAuthenticationPlugin.
func (l *loader) users(e *element, path string) {
	a := &l.target.access
	if !l.recordOnce(e, &a.loginLine, "a login plugin") {
		return
	}
	a.users = access.NewUsers()
	l.attributesAndChildren(e, path)
	if a.anonymous {
		a.users.AllowAnonymous(a.user, a.group)
	}
	if len(a.users.Names()) == 0 && !a.anonymous {
		l.report.add(Finding{Line: e.line, What: "<" + e.name + ">", Warning: true, Reason: "the plugin defines no users, so no client can log in"})
	}
	a.login = a.users
}

// authenticationUser reads one user.
func (l *loader) authenticationUser(e *element, path string) {
	l.target.account = &account{}
	defer func() { l.target.account = nil }()
	l.attributesAndChildren(e, path)
	u := l.target.account
	warn := func(reason string) {
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("<%s username=%q>", e.name, clip(l.redactDecrypted(u.name))), Warning: true, Reason: reason})
	}
	switch {
	case u.name == "":
		l.finding(e, Refused, "the username attribute is missing or empty")
	case access.CheckHash(u.password) != nil:
		l.finding(e, Refused, access.CheckHash(u.password).Error())
	case !u.hasPassword:
		l.target.access.users.Remove(u.name)
		warn("the user has no password and cannot log in")
	case u.password == "" && e.attr("password") != "":
		l.finding(e, Refused, "the placeholder for the password is empty, so anyone could log in as this user")
	default:
		if u.password == "" {
			warn("the password is empty, so anyone can log in as this user")
		}
		if !l.target.access.users.Add(u.name, u.password, u.groups) {
			warn("the user is already defined: this definition replaces the earlier one")
		}
		if strings.TrimSpace(u.name) != u.name || strings.TrimSpace(u.password) != u.password {
			warn("leading or trailing spaces are part of the user name or password")
		}
	}
}

// jaas reads a JAAS plugin, its entry in login.config, and the files that the login modules refer
// to.
func (l *loader) jaas(e *element, path string) {
	a := &l.target.access
	if !l.recordOnce(e, &a.loginLine, "a login plugin") {
		return
	}
	l.attributesAndChildren(e, path)
	switch path {
	case pathCertificates:
		if chain := l.realm(e, a.realm, true); chain != nil {
			a.login = access.Certified{Modules: chain}
		}
	case pathDual:
		plain, secure := l.realm(e, a.realm, false), l.realm(e, a.sslRealm, true)
		if plain != nil && secure != nil {
			a.login = access.Dual{Plain: plain, Secure: access.Certified{Modules: secure}}
		}
	default:
		if chain := l.realm(e, a.realm, false); chain != nil {
			a.login = chain
		}
	}
}

// realm returns the login modules of an entry of login.config, or nil if they cannot be loaded. The
// modules receive client certificates if certificates is true, and passwords otherwise.
func (l *loader) realm(e *element, name string, certificates bool) access.Modules {
	chain, remarks, err := l.modules(name)
	if err != nil {
		l.finding(e, Refused, err.Error())
		return nil
	}
	for _, r := range remarks {
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("%s:%d", filepath.Base(r.File), r.Line), Warning: true, Reason: r.Text})
	}
	credentials := map[bool]string{true: "only certificates, not passwords", false: "only passwords, not certificates"}[certificates]
	for _, module := range chain.Idle(certificates) {
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("<%s> entry %q", e.name, name), Warning: true,
			Reason: fmt.Sprintf("the login module of %s cannot authenticate any client, because it receives %s", filepath.Base(module), credentials)})
	}
	return chain
}

// loginFile returns the path of login.config.
func (l *loader) loginFile() string {
	defer l.props.enterJava()()
	file, given := l.props.lookupOr("java.security.auth.login.config", filepath.Join(l.props.builtin["activemq.conf"], "login.config"))
	if given {
		return FilePath(strings.TrimPrefix(file, "=")) // in Java, a second = means that this is the only login configuration
	}
	return file
}

// ownDecrypt implements access.Reading.OwnDecrypt.
func (l *loader) ownDecrypt(password, variable string) func(algorithm, value string) (string, error) {
	if password == "" {
		password, _ = l.env(variable)
	}
	return func(algorithm, value string) (string, error) {
		text, encrypted := jasypt.Unwrap(value)
		if !encrypted {
			return value, nil
		}
		if password == "" {
			return "", fmt.Errorf("%w: set %s", errEncrypted, variable)
		}
		return l.encrypted.open(jasypt.Settings{Algorithm: algorithm, Password: password}, text)
	}
}

// anyLDAPHost reports whether the JVM options turn off the check of the host name for ldaps.
func (l *loader) anyLDAPHost() bool {
	value, set := l.property("com.sun.jndi.ldap.object.disableEndpointIdentification")
	return set && (value == "" || strings.EqualFold(value, "true"))
}

// modules reads an entry of login.config and the files that its login modules need.
func (l *loader) modules(realm string) (access.Modules, []access.Remark, error) {
	defer l.props.enterJava()()
	file := l.loginFile()
	data, err := l.readAccess(file)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot load the login modules: %w", err)
	}
	realms, err := access.ParseRealms(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	i := slices.IndexFunc(realms, func(r access.Realm) bool { return r.Name == realm })
	if i < 0 {
		i = slices.IndexFunc(realms, func(r access.Realm) bool { return r.Name == "other" }) // Java's fallback entry
	}
	if i < 0 {
		var names []string
		for _, r := range realms {
			names = append(names, r.Name)
		}
		return nil, nil, fmt.Errorf("%s has no entry %q (available entries: %s)", file, realm, cmp.Or(strings.Join(names, ", "), "none"))
	}
	expand := func(text string) (string, error) {
		text, err := l.props.expand(text)
		return text, withoutQuotedText(err)
	}
	chain, remarks, err := realms[i].Build(access.Reading{Dir: filepath.Dir(file), Expand: expand, Decrypt: l.decrypt, Trust: l.applyJavaTrust, Read: l.readAccess,
		OwnDecrypt: l.ownDecrypt, AnyLDAPHost: l.anyLDAPHost()})
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	return chain, remarks, nil
}

// applyJavaTrust configures an outgoing TLS connection with the stores that the javax.net.ssl
// properties name.
func (l *loader) applyJavaTrust(cfg *tls.Config) error {
	defer l.props.enterJava()()
	var options []string
	for _, name := range []string{"trustStore", "trustStorePassword", "keyStore", "keyStorePassword"} {
		if v, ok := l.props.lookup(sslcontext.JavaPrefix + name); ok {
			options = append(options, "-D"+sslcontext.JavaPrefix+name+"="+v)
		}
	}
	client := sslcontext.JavaClient(options)
	client.Enabled = l.javaClientTLS()
	for _, f := range []sslcontext.File{client.TrustStore, client.KeyStore} {
		if f.Path != "" {
			l.target.access.files = append(l.target.access.files, f.Path)
		}
	}
	l.target.access.outgoing = append(l.target.access.outgoing, cfg)
	return client.Apply(cfg)
}

// applyRevocations applies crlPath to the connections to LDAP servers and token issuers. The <sslContext> may follow
// the plugins in the file.
func (l *loader) applyRevocations() {
	a := &l.target.access
	if l.target.ssl.Revoked == "" || len(a.outgoing) == 0 {
		return
	}
	client := sslcontext.Client{Revoked: l.resource(l.target.ssl.Revoked)}
	a.files = append(a.files, client.Revoked)
	for _, cfg := range a.outgoing {
		if err := client.Apply(cfg); err != nil {
			l.amend("ssl."+sslcontext.CRLPath, Refused, err.Error())
			return
		}
	}
}

// readAccess reads a file of users or groups and records it for Config.AccessFiles.
func (l *loader) readAccess(path string) ([]byte, error) {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxFileSize)
	}
	l.target.access.files = append(l.target.access.files, path)
	return data, nil
}

// authorization reads an authorizationPlugin.
func (l *loader) authorization(e *element, path string) {
	a := &l.target.access
	if !l.recordOnce(e, &a.authorizationLine, "an authorizationPlugin") {
		return
	}
	a.permissions = &access.Permissions{}
	l.attributesAndChildren(e, path)
	if p := a.permissions; len(p.Entries) == 0 && p.Default == nil && a.ldapMap == nil {
		l.report.add(Finding{Line: e.line, What: "<" + e.name + ">", Warning: true, Reason: "the plugin has no entries, so access to every queue and topic is denied"})
	}
}

// ldapAuthorizationMap reads a cachedLDAPAuthorizationMap. It does not contact the LDAP server.
func (l *loader) ldapAuthorizationMap(e *element, path string) {
	a := &l.target.access
	l.attributesAndChildren(e, path)
	a.ldap.AnyHost = l.anyLDAPHost()
	var err error
	if a.ldap.Authentication, err = l.expandAndDecrypt(e.attr("authentication")); err == nil {
		a.ldapMap, err = access.NewDirectoryMap(a.ldap, l.applyJavaTrust)
	}
	if err != nil {
		l.finding(e, Refused, err.Error())
	}
}

// permission reads an authorizationEntry or a tempDestinationAuthorizationEntry.
func (l *loader) permission(e *element, path string) {
	isDefault := l.isDefault
	l.target.permission = &access.Entry{At: l.report.At(e.line)}
	defer func() { l.target.permission = nil }()
	l.attributesAndChildren(e, path)
	p := l.target.access.permissions
	switch entry := *l.target.permission; {
	case (isDefault || path == pathTemporary) && l.hasNarrowPattern(e):
		l.finding(e, Refused, "this entry ignores its pattern, and would grant access to other destinations too: remove the pattern, or write the entry in <authorizationEntries>")
	case path == pathTemporary:
		p.Temp = &entry
	case isDefault:
		if e.attr("queue")+e.attr("topic")+e.attr("tempQueue")+e.attr("tempTopic") != "" {
			l.report.add(Finding{Line: e.line, What: "defaultEntry", Warning: true, Reason: "as in ActiveMQ, it grants access to both queues and topics: remove its destination, or write it in <authorizationEntries>"})
		}
		p.Default = &entry
	default:
		for _, d := range l.permissionDestinations(e) {
			entry.Kind, entry.Pattern = access.Kind(d.Kind), d.Name
			p.Entries = append(p.Entries, entry)
		}
		if len(p.Entries) > maxPolicies {
			l.finding(e, Refused, fmt.Sprintf("more than %d entries", maxPolicies))
		}
	}
}

// temporaryPermissions reads the element around a tempDestinationAuthorizationEntry.
func (l *loader) temporaryPermissions(e *element, path string) {
	if l.attributesAndChildren(e, path); len(e.children) == 0 {
		l.finding(e, Refused, "without an inner <tempDestinationAuthorizationEntry>, temporary destinations stay open to every user: add one, or remove this element")
	}
}

// permissionDestinations returns the queue or topic patterns that an authorizationEntry applies to.
func (l *loader) permissionDestinations(e *element) []Destination {
	var out []Destination
	refuse := func(reason string) []Destination {
		l.finding(e, Refused, reason)
		return nil
	}
	for _, a := range e.attrs {
		kind := Kind(a.name)
		if kind != Queue && kind != Topic {
			continue
		}
		if out != nil {
			return refuse("the entry names both a queue and a topic, and ActiveMQ uses only one of them: write two entries")
		}
		text, err := l.expand(a.value)
		if err != nil {
			return refuse(err.Error())
		}
		for p := range strings.SplitSeq(text, ",") {
			l.optionsOfDestination(a.line, p)
			name, err := bareName(p, kind)
			if err == nil {
				err = checkPattern(name)
			}
			if err != nil {
				return refuse(err.Error())
			}
			reason, matches := patternWarning(name)
			switch {
			case !matches:
				return refuse(reason)
			case reason != "":
				l.report.add(Finding{Line: a.line, What: fmt.Sprintf("<%s %s=%q>", e.name, a.name, clip(name)), Warning: true, Reason: reason})
			}
			out = append(out, Destination{Kind: kind, Name: name, Line: a.line})
		}
	}
	if out == nil {
		return refuse("the entry names no destination: set queue or topic")
	}
	return out
}

// resolveAccess combines the login plugin and the permissions into Config.Access.
func (l *loader) resolveAccess() {
	l.applyRevocations()
	a := &l.target.access
	for i := range l.report.Findings {
		if f := &l.report.Findings[i]; f.Reason == noSharedTopic && a.authorizationLine != 0 {
			f.Verdict, f.Reason = Refused, "the permissions of this topic would not apply, because "+noSharedTopic
		}
	}
	if a.login != nil || l.target.cfg.Console.Users != nil {
		l.target.cfg.AccessFiles, l.target.cfg.AccessMissing = a.files, a.missing
	}
	switch {
	case a.authorizationLine != 0 && a.loginLine == 0:
		l.report.add(Finding{Line: a.authorizationLine, What: "<authorizationPlugin>", Verdict: Refused,
			Reason: "authorization requires a login plugin, such as simpleAuthenticationPlugin or jaasAuthenticationPlugin: without one, every request would be denied"})
	case a.login != nil:
		l.target.cfg.Access = &access.Guard{Login: a.login, Permissions: a.permissions}
		if a.ldapMap != nil {
			l.target.cfg.Access = access.AskingDirectory(a.login, a.ldapMap)
		}
		l.checkCertificateLogins()
	}
}

// checkCertificateLogins warns about each connector that requests no client certificate although
// the login plugin requires one.
func (l *loader) checkCertificateLogins() {
	_, certified := l.target.access.login.(access.Certified)
	_, dual := l.target.access.login.(access.Dual)
	for _, c := range l.target.cfg.Transports {
		requestsCert := c.TLS != nil && (c.TLS.Need || c.TLS.Want)
		if !requestsCert && (certified || dual && c.TLS != nil) {
			l.report.add(Finding{Line: c.line, What: "connector " + c.Name, Warning: true,
				Reason: "no client can log in on this connector: the login requires a client certificate, but the connector does not request one. Use ssl:// with needClientAuth=true"})
		}
	}
}
