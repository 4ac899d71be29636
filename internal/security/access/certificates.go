package access

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
)

// Certified is the Login of a jaasCertificateAuthenticationPlugin. Its modules receive the client
// certificate, but neither the user name nor the password.
type Certified struct{ Modules }

// noCertificate is ActiveMQ's error text for a client without a certificate.
const noCertificate = "Unable to authenticate transport without SSL certificate."

// Login authenticates the client by its certificate. The user name is the one that a module maps
// the certificate to.
func (c Certified) Login(a *Attempt) *Identity {
	cert := peerCertificate(a.TLS)
	if cert == nil {
		a.clientError, a.err = noCertificate, errors.New("the client presented no certificate")
		return nil
	}
	attempt := Attempt{certificate: cert, Remote: a.Remote, Suspect: a.Suspect, Gone: a.Gone}
	id := c.Modules.Login(&attempt)
	if id == nil {
		a.err = attempt.err
		if a.err != nil {
			a.clientError = fmt.Sprintf("User name [%s] or password is invalid. %v", cmp.Or(a.User, "null"), a.err)
		}
		return nil
	}
	id.User, id.method.certified = id.Principal, true
	return id
}

// Idle returns the names of the modules that can never authenticate a user, because they receive
// the wrong kind of credential. These are the password modules if certificates is true, and the
// certificate modules otherwise.
func (m Modules) Idle(certificates bool) (names []string) {
	for _, module := range m {
		_, takesOne := module.Check.(*Certificates)
		if _, guest := module.Check.(Guest); !guest && takesOne != certificates {
			names = append(names, module.Check.name())
		}
	}
	return names
}

// peerCertificate returns the client certificate, or nil if there is none. The connector has
// already verified it.
func peerCertificate(s *tls.ConnectionState) *x509.Certificate {
	if s == nil || len(s.PeerCertificates) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}

// Again revalidates a login by certificate. It returns nil if the certificate now maps to another
// user.
func (c Certified) Again(id *Identity) *Identity {
	if !id.method.certified {
		return nil
	}
	now := c.recheck(id)
	if now == nil || now.Principal != id.User {
		return nil
	}
	now.method.certified = true
	return now
}

// Find returns the identity of a user to whom a module maps a certificate.
func (c Certified) Find(user string) *Identity {
	id := c.Modules.Find(user)
	if id != nil {
		id.User = id.Principal
	}
	return id
}

func (c Certified) open() bool { return false }

// Dual is the Login of a jaasDualAuthenticationPlugin. It uses certificates on TLS connections and
// passwords on all others.
type Dual struct {
	Plain  Modules
	Secure Certified
}

// Login authenticates with the modules for the connection's type.
func (d Dual) Login(a *Attempt) *Identity {
	if a.TLS != nil {
		return d.Secure.Login(a)
	}
	return d.Plain.Login(a)
}

// Again revalidates id with the modules that authenticated it.
func (d Dual) Again(id *Identity) *Identity {
	if id.method.certified {
		return d.Secure.Again(id)
	}
	return d.Plain.Again(id)
}

// Find looks the user up in the password modules first, and then in the certificate modules.
func (d Dual) Find(user string) *Identity {
	if id := d.Plain.Find(user); id != nil {
		return id
	}
	return d.Secure.Find(user)
}

func (d Dual) open() bool { return d.Plain.open() }

func (d Dual) accounts() map[string]account {
	all := d.Secure.accounts()
	for user, a := range d.Plain.accounts() {
		all[user] = a
	}
	return all
}

// NeedsPassword reports whether every login on a connector, with or without TLS, needs a password or a token.
// It is false where a connection alone is enough: for guests, and for logins by certificate.
func (g *Guard) NeedsPassword(withTLS bool) bool {
	switch g.Login.(type) {
	case Certified:
		return false
	case Dual:
		return !withTLS && !g.Open()
	}
	return !g.Open()
}

// KnowsCertificate reports whether the client's certificate alone logs it in. A login that would admit any client without
// a password does not count, because it could take a user who has a password for a guest.
func (g *Guard) KnowsCertificate(a Attempt) bool {
	switch g.Login.(type) {
	case Certified, Dual:
		return peerCertificate(a.TLS) != nil && g.Login.Login(&a) != nil
	}
	return false
}

// Certificates implements the TextFileCertificateLoginModule, which maps certificate subjects to
// users.
type Certificates struct {
	file     string
	source   string            // see filePair
	subjects map[string]string // by user, as written in the file
	users    map[string]string // by subject
	patterns []pattern
	groupsOf map[string][]string
}

// A pattern maps every subject that fully matches a regular expression to a user.
type pattern struct {
	user  string
	names *regexp.Regexp
}

// NewCertificates returns a certificate module for two property files. The users file maps each
// user to a certificate subject, or to a regular expression between slashes. The groups file maps
// each group to its users. Subjects must be in ActiveMQ's format. For open, see [NewFiles].
func NewCertificates(usersFile string, users []byte, groupsFile string, groups []byte, open func(string) (string, error)) (*Certificates, []Remark, error) {
	c := &Certificates{file: usersFile, subjects: map[string]string{}, users: map[string]string{}}
	var remarks []Remark
	remark := func(p java.Property, text string, args ...any) {
		remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf(text, args...)})
	}
	last := map[string]int{} // for each user, the last line that defines the user
	all, err := java.ReadProperties(users)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", usersFile, err)
	}
	for _, p := range all {
		last[p.Name] = p.Line
	}
	for _, p := range all {
		if line := last[p.Name]; line != p.Line {
			remark(p, "user %q is defined again on line %d, which overrides this line", p.Name, line)
			continue
		}
		if p.Name == "" {
			continue
		}
		subject, err := open(p.Value)
		if err != nil {
			return nil, nil, fmt.Errorf("%s:%d: user %q: %w", usersFile, p.Line, p.Name, err)
		}
		c.subjects[p.Name] = subject
		if expression, ok := trimSlashes(subject); ok {
			names, err := java.CompileRegexp(expression)
			if err != nil && !invalidInJava(err) {
				return nil, nil, fmt.Errorf("%s:%d: user %q: the regular expression uses unsupported syntax: %w", usersFile, p.Line, p.Name, err)
			}
			if err != nil {
				remark(p, "user %q cannot log in, as in ActiveMQ: %v", p.Name, err)
				continue
			}
			c.patterns = append(c.patterns, pattern{p.Name, names})
			continue
		}
		if other, twice := c.users[subject]; twice {
			remark(p, "users %q and %q have the same certificate subject: the last one takes effect", other, p.Name)
		}
		if missingSpace.MatchString(subject) && !strings.Contains(subject, `"`) {
			remark(p, "user %q cannot log in: ActiveMQ writes certificate subjects with a space after each comma, as in CN=ann, O=x", p.Name)
		}
		c.users[subject] = p.Name
	}
	groupsOf, more, err := groupsIn(groupsFile, groups, c.has)
	if err != nil {
		return nil, nil, err
	}
	c.groupsOf = groupsOf
	return c, append(remarks, more...), nil
}

// missingSpace matches a comma that separates two components of a certificate subject and has no
// space after it.
var missingSpace = regexp.MustCompile(`,[A-Za-z][A-Za-z0-9.]*=`)

// trimSlashes returns text without its enclosing slashes, and whether it had them.
func trimSlashes(text string) (string, bool) {
	if len(text) > 2 && text[0] == '/' && text[len(text)-1] == '/' {
		return text[1 : len(text)-1], true
	}
	return "", false
}

// invalidInJava reports whether Java also rejects the regular expression that caused err. Other
// errors may come from syntax that only Java supports.
func invalidInJava(err error) bool {
	e, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		return false
	}
	switch e.Code {
	case syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrMissingRepeatArgument, syntax.ErrTrailingBackslash, syntax.ErrUnexpectedParen, syntax.ErrInvalidUTF8:
		return true
	}
	return false
}

func (c *Certificates) has(user string) bool {
	_, known := c.subjects[user]
	return known
}

func (c *Certificates) check(a *Attempt) answer {
	if a.certificate == nil { // a login by password
		return answer{}
	}
	subject, err := subjectOf(a.certificate)
	if err != nil {
		a.err = err
		return answer{}
	}
	ans := c.userOf(subject)
	if ans.verdict != passed && a.err == nil {
		a.err = errors.New("No user for client certificate: " + subject)
	}
	return ans
}

// userOf returns the answer for a certificate subject.
func (c *Certificates) userOf(subject string) answer {
	user, ok := c.users[subject]
	lookalike := strings.ContainsAny(subject, "\u212a\u017f") // unlike Java's (?i), Go's takes these letters for k and s
	for i := 0; !ok && !lookalike && i < len(c.patterns); i++ {
		if p := &c.patterns[i]; p.names.MatchString(subject) {
			user, ok = p.user, true
		}
	}
	if !ok {
		return answer{}
	}
	return answer{verdict: passed, user: user, groups: c.groupsOf[user], subject: subject}
}

func (c *Certificates) find(user string) answer {
	if !c.has(user) {
		return answer{}
	}
	return answer{verdict: passed, user: user, groups: c.groupsOf[user]}
}

func (c *Certificates) recheck(_ string, before answer) answer { return c.userOf(before.subject) }

func (c *Certificates) name() string { return c.file }

func (c *Certificates) accounts() map[string]account {
	all := map[string]account{}
	for user, subject := range c.subjects {
		all[user] = account{secretOf(subject), &Identity{User: user, Groups: c.groupsOf[user]}}
	}
	return all
}
