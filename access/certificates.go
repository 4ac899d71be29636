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

	"github.com/quorate/quorate/properties"
)

// Certified is the login of a jaasCertificateAuthenticationPlugin: its modules are shown the
// certificate of the client, and neither name nor password.
type Certified struct{ Modules }

// noCertificate is what a client without one is told, in ActiveMQ's words.
const noCertificate = "Unable to authenticate transport without SSL certificate."

// Login lets the owner of a certificate in, by the name that a module has for it.
func (c Certified) Login(a *Attempt) *Identity {
	cert := peerCertificate(a.TLS)
	if cert == nil {
		a.clientError, a.err = noCertificate, errors.New("the client has shown no certificate")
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

// Idle returns the modules of a chain that can let nobody in: those that take a password, if the chain is shown
// certificates, else those that take a certificate.
func (m Modules) Idle(certificates bool) (names []string) {
	for _, module := range m {
		_, takesOne := module.Check.(*Certificates)
		if _, guest := module.Check.(Guest); !guest && takesOne != certificates {
			names = append(names, module.Check.name())
		}
	}
	return names
}

// ownerOf returns the certificate of a client, nil if it has none. The connector has verified it.
func peerCertificate(s *tls.ConnectionState) *x509.Certificate {
	if s == nil || len(s.PeerCertificates) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}

// Again returns who the owner of a certificate is now: nobody if it belongs to another name.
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

// Find returns a user by the name that a module has for a certificate.
func (c Certified) Find(user string) *Identity {
	id := c.Modules.Find(user)
	if id != nil {
		id.User = id.Principal
	}
	return id
}

func (c Certified) open() bool { return false }

// Dual is the login of a jaasDualAuthenticationPlugin: certificates where a connection has TLS, and
// passwords where it has none.
type Dual struct {
	Plain  Modules
	Secure Certified
}

// Login asks the modules for the connection.
func (d Dual) Login(a *Attempt) *Identity {
	if a.TLS != nil {
		return d.Secure.Login(a)
	}
	return d.Plain.Login(a)
}

// Again asks the modules that have let somebody in.
func (d Dual) Again(id *Identity) *Identity {
	if id.method.certified {
		return d.Secure.Again(id)
	}
	return d.Plain.Again(id)
}

// Find returns a user who has a password, else one who has a certificate.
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

// Certificates is the TextFileCertificateLoginModule: a file has a user for each name of a
// certificate's owner.
type Certificates struct {
	file     string
	subjects map[string]string // by user, as the file has them
	users    map[string]string // by subject
	patterns []pattern
	groupsOf map[string][]string
}

// A pattern stands for all names that it matches as a whole.
type pattern struct {
	user  string
	names *regexp.Regexp
}

// NewCertificates makes a module of a file that has the name of a certificate's owner by user, or a
// regular expression for it between slashes, and one that has the users by group. Names count as
// ActiveMQ writes them. open is that of [NewFiles].
func NewCertificates(usersFile string, users []byte, groupsFile string, groups []byte, open func(string) (string, error)) (*Certificates, []Remark, error) {
	c := &Certificates{file: usersFile, subjects: map[string]string{}, users: map[string]string{}}
	var remarks []Remark
	remark := func(p properties.Property, text string, args ...any) {
		remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf(text, args...)})
	}
	last := map[string]int{} // line of a user
	all := properties.Parse(users)
	for _, p := range all {
		last[p.Name] = p.Line
	}
	for _, p := range all {
		if line := last[p.Name]; line != p.Line {
			remark(p, "user %q stands there again on line %d, which holds alone", p.Name, line)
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
			names, err := regexp.Compile(`\A(?:` + expression + `)\z`)
			if err != nil && !invalidInJava(err) {
				return nil, nil, fmt.Errorf("%s:%d: user %q: this version does not know all of the regular expression: %w", usersFile, p.Line, p.Name, err)
			}
			if err != nil {
				remark(p, "nobody gets in as %q, as in ActiveMQ: %v", p.Name, err)
				continue
			}
			c.patterns = append(c.patterns, pattern{p.Name, names})
			continue
		}
		if other, twice := c.users[subject]; twice {
			remark(p, "users %q and %q have the same certificate: the last one holds", other, p.Name)
		}
		if missingSpace.MatchString(subject) && !strings.Contains(subject, `"`) {
			remark(p, "nobody gets in as %q: ActiveMQ writes names of certificates with a blank behind each comma, like CN=ann, O=x", p.Name)
		}
		c.users[subject] = p.Name
	}
	groupsOf, more := groupsIn(groupsFile, groups, c.has)
	c.groupsOf = groupsOf
	return c, append(remarks, more...), nil
}

// tight finds a comma between two parts of a name that has no blank behind it.
var missingSpace = regexp.MustCompile(`,[A-Za-z][A-Za-z0-9.]*=`)

// between returns what stands between slashes.
func trimSlashes(text string) (string, bool) {
	if len(text) > 2 && text[0] == '/' && text[len(text)-1] == '/' {
		return text[1 : len(text)-1], true
	}
	return "", false
}

// broken reports whether Java does not understand a regular expression either. What else cannot be
// read here may be one that only Java has.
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

// userOf returns whom a certificate with that name belongs to.
func (c *Certificates) userOf(subject string) answer {
	user, ok := c.users[subject]
	for i := 0; !ok && i < len(c.patterns); i++ {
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
