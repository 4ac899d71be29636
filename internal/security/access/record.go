package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// A record is the stored form of an Identity. It contains no credential and no file name, because
// it is replicated to other nodes, whose configuration files may be in other directories.
type record struct {
	User      string `json:"user"`
	Guest     bool   `json:"guest,omitempty"`     // the user was not authenticated with a credential
	Certified bool   `json:"certified,omitempty"` // the user logged in with a certificate

	// Modules has one letter for each login module; see classOf. The letter is in upper case if the
	// module accepted the login. Modules is empty for a simpleAuthenticationPlugin.
	Modules string   `json:"modules,omitempty"`
	Groups  []string `json:"groups,omitempty"` // the groups that LDAP and token modules reported at login
	LDAP    bool     `json:"ldap,omitempty"`   // an LDAP module accepted the login; a stored record may lack it

	Sources []string       `json:"sources,omitempty"` // by module; see userSource. A stored record may lack it.
	Names   map[int]string `json:"names,omitempty"`   // by module, if a certificate has another name there than User
}

// The classes of login modules.
const (
	listModule     = "l" // has a list of users and groups, which can be consulted at any time
	anyoneModule   = "g" // accepts every login
	externalModule = "x" // learns the groups only from a login: LDAP and tokens
)

func classOf(c Checker) string {
	switch c.(type) {
	case Guest:
		return anyoneModule
	case *Files, *Certificates:
		return listModule
	}
	return externalModule
}

func isDirectory(c Checker) bool {
	_, is := c.(*Directory)
	return is
}

// userSource identifies the users of a module, at any position of a chain and on any node.
func userSource(c Checker) string {
	text := classOf(c)
	switch c := c.(type) {
	case *Files:
		text += cmp.Or(c.source, c.file)
	case *Certificates:
		text += cmp.Or(c.source, c.file)
	case *Directory:
		text += fmt.Sprint(slices.Sorted(strings.FieldsSeq(c.name())), c.roots[0], c.users)
	case *tokens:
		text += fmt.Sprint(c.verifier.Issuer, c.verifier.Audiences)
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// Record encodes the identity as text, which can be stored with work that runs after the user has
// disconnected. [Guard.Resume] converts the text back to an Identity.
func (id *Identity) Record() string { return cmp.Or(id.method.removed, id.record().String()) }

// Removed returns an identity without groups for a record that [Guard.Resume] refuses. The identity keeps
// that record, because the name alone would denote a listed user, who may be another person.
func Removed(text string) *Identity {
	r := parseRecord(text)
	return &Identity{User: r.User, method: loginMethod{anonymous: r.Guest, removed: text}}
}

func (id *Identity) record() record {
	r := record{User: id.User, Guest: !id.Proven(), Certified: id.method.certified, Names: map[int]string{}}
	for i, m := range id.method.chain {
		class := classOf(m.Check)
		if i < len(id.method.answers) && id.method.answers[i].verdict == passed {
			if class == externalModule {
				r.Groups = append(r.Groups, id.method.answers[i].groups...)
				r.LDAP = r.LDAP || isDirectory(m.Check)
			}
			if _, is := m.Check.(*Certificates); is && id.method.answers[i].user != id.User {
				r.Names[i] = id.method.answers[i].user
			}
			class = strings.ToUpper(class)
		}
		r.Modules, r.Sources = r.Modules+class, append(r.Sources, userSource(m.Check))
	}
	slices.Sort(r.Groups)
	r.Groups = slices.Compact(r.Groups)
	return r
}

// String returns the stored form.
func (r record) String() string {
	text, _ := json.Marshal(r) // strings and booleans always encode
	return string(text)
}

// parseRecord returns the zero record, which matches no user, for a text that is not a record.
func parseRecord(text string) (r record) {
	if json.Unmarshal([]byte(text), &r) != nil {
		return record{}
	}
	return r
}

// RecordedUser returns the user name in the result of [Identity.Record].
func RecordedUser(text string) string { return parseRecord(text).User }

// Matches reports whether text, a result of [Identity.Record], refers to the same user as id. A
// guest never matches an authenticated user of the same name.
func (id *Identity) Matches(text string) bool {
	r := parseRecord(text)
	return r.User == strings.ToValidUTF8(id.User, "\uFFFD") && r.Guest != id.Proven()
}

// Resume returns the current identity of the user in text, a result of [Identity.Record]. It
// returns nil if that user can no longer log in. Groups that are defined in files are looked up
// again. Groups from LDAP or a token are taken from the record, so Resume never waits for the
// network.
func (g *Guard) Resume(text string) *Identity { return g.resume(parseRecord(text)) }

func (g *Guard) resume(r record) *Identity {
	switch l := g.Login.(type) {
	case *Users:
		if r.Guest {
			return l.anonymous
		}
		if r.accepted(listModule) {
			return l.all[r.User].id
		}
	case Modules:
		return l.resume(r)
	case Certified:
		return l.resume(r)
	case Dual:
		if r.Certified {
			return l.Secure.resume(r)
		}
		return l.Plain.resume(r)
	}
	return nil
}

// Refresher returns a function that asks the LDAP servers for the current form of text, a result of
// [Identity.Record]. [Guard.Resume] refuses that form if the user was removed. Refresher returns nil
// unless the recorded groups came from LDAP, or a login now needs an LDAP module that the recorded one did not.
func (g *Guard) Refresher(text string) func(context.Context) (string, error) {
	r := parseRecord(text)
	servers, required := r.groupServers(g.passwordModules()), g.unaskedDirectories(r)
	if len(servers)+len(required) == 0 {
		return nil
	}
	return func(ctx context.Context) (string, error) { return r.refreshed(ctx, servers, required) }
}

// groupServers returns the LDAP modules from which the recorded groups came.
func (r record) groupServers(chain Modules) (servers Modules) {
	for i, m := range chain {
		if classOf(m.Check) != externalModule || !r.acceptedBy(chain, i) {
			continue
		}
		if !isDirectory(m.Check) { // the groups may be those of a token
			return nil
		}
		servers = append(servers, m)
	}
	return servers
}

// unaskedDirectories returns the LDAP modules that a login of the user must now pass, but that did not accept the recorded login.
func (g *Guard) unaskedDirectories(r record) (required Modules) {
	id := g.resume(r)
	if id == nil {
		return nil
	}
	for i, a := range id.method.answers {
		if m := id.method.chain[i]; a.verdict == abstained && isDirectory(m.Check) && (m.Flag == Required || m.Flag == Requisite) {
			required = append(required, m)
		}
	}
	return required
}

// refreshed returns the record with the groups that servers report. The required modules must have the user. They
// add no groups, because their user of that name may be another person.
func (r record) refreshed(ctx context.Context, servers, required Modules) (string, error) {
	if !ldapSlots.acquire(netip.Prefix{}, ctx.Done()) {
		return "", ctx.Err()
	}
	defer ldapSlots.release()
	removed := record{User: r.User, Modules: externalModule}.String() // no module has accepted this login
	found, err := required.lookUp(ctx, r.User)
	switch {
	case err != nil:
		return "", err
	case r.Guest || len(found) < len(required): // a guest's name is only a claim
		return removed, nil
	case len(servers) == 0:
		return r.String(), nil
	}
	if found, err = servers.lookUp(ctx, r.User); err != nil {
		return "", err
	}
	if r.acceptedByFewer(externalModule, len(found)) || servers.run(r.User, func(i int, _ Checker) answer { return found[i] }) == nil {
		return removed, nil
	}
	r.Groups = nil
	for i := range servers {
		r.Groups = append(r.Groups, found[i].groups...)
	}
	return r.String(), nil
}

// lookUp returns the answers of the modules that have a user, by position. All modules must be LDAP modules.
func (m Modules) lookUp(ctx context.Context, user string) (map[int]answer, error) {
	found := map[int]answer{}
	for i, module := range m {
		d := module.Check.(*Directory)
		switch groups, err := d.authenticate(ctx, user, ""); {
		case err == nil:
			found[i] = answer{verdict: passed, groups: groups}
		case !errors.Is(err, errBadCredentials):
			return nil, err
		}
	}
	return found, nil
}

// passwordModules returns the login modules for clients without a certificate.
func (g *Guard) passwordModules() Modules {
	if dual, ok := g.Login.(Dual); ok {
		return dual.Plain
	}
	chain, _ := g.Login.(Modules)
	return chain
}

// SharesModuleOf reports whether a login module of g has the same users as one that has authenticated id, which may
// come from another guard.
func (g *Guard) SharesModuleOf(id *Identity) bool {
	for i, a := range id.method.answers {
		if a.verdict == passed && g.hasUsersOf(id.method.chain[i].Check) {
			return true
		}
	}
	return false
}

// shareUsers reports whether two login modules may have a user in common. One directory can have several addresses,
// and a search base contains the bases below it.
func shareUsers(a, b Checker) bool {
	switch a := a.(type) {
	case *Directory:
		base := func(d *Directory) string { return strings.ToLower(strings.ReplaceAll(d.users.base, " ", "")) }
		b, ok := b.(*Directory)
		return ok && (strings.HasSuffix(base(a), base(b)) || strings.HasSuffix(base(b), base(a)))
	case *tokens:
		b, ok := b.(*tokens)
		return ok && a.verifier.Issuer == b.verifier.Issuer
	case *Files:
		x, _ := os.Stat(a.file)
		if y, err := os.Stat(b.name()); err == nil && os.SameFile(x, y) {
			return true
		}
	}
	return a.name() == b.name()
}

// position returns the position that module i of a chain had at the recorded login, or i and false if that is unknown.
func (r record) position(chain Modules, i int) (int, bool) {
	source := userSource(chain[i].Check)
	earlier := 0 // modules with the same source keep their order
	for _, m := range chain[:i] {
		if userSource(m.Check) == source {
			earlier++
		}
	}
	for at := range min(len(r.Sources), len(r.Modules)) {
		if r.Sources[at] == source {
			if earlier--; earlier < 0 {
				return at, true
			}
		}
	}
	return i, false
}

// acceptedBy reports whether module i of a chain accepted the recorded login. A module that the record does not know
// can only replace one that has left the chain, as after a change of a file's name or a server's address.
func (r record) acceptedBy(chain Modules, i int) bool {
	if len(r.Sources) == 0 || len(r.Sources) != len(r.Modules) {
		return r.acceptedByClass(chain, i)
	}
	accepted := strings.ToUpper(classOf(chain[i].Check))[0]
	if at, known := r.position(chain, i); known {
		return r.Modules[at] == accepted
	}
	for at, source := range r.Sources {
		if r.Modules[at] == accepted && !slices.ContainsFunc(chain, func(m Module) bool { return userSource(m.Check) == source }) {
			return (r.LDAP || !isDirectory(chain[i].Check)) && r.acceptedByClass(chain, i)
		}
	}
	return false
}

// acceptedByClass matches modules by position, or by class if the classes of the chain have changed since the login.
func (r record) acceptedByClass(chain Modules, i int) bool {
	classes, directories := "", 0
	for _, module := range chain {
		if classes += classOf(module.Check); isDirectory(module.Check) {
			directories++
		}
	}
	if directory := isDirectory(chain[i].Check); r.LDAP && classes[i:i+1] == externalModule && (!directory || directories == 1) {
		return directory && r.accepted(externalModule) // a token module has the same class, and may have taken its position
	}
	return r.accepted(classes[i:i+1]) && (classes != strings.ToLower(r.Modules) || r.Modules[i] != classes[i])
}

// accepted reports whether a login module of the given class accepted the recorded login. A
// simpleAuthenticationPlugin counts as listModule, or as anyoneModule for an anonymous user.
func (r record) accepted(class string) bool {
	if r.Modules == "" {
		return class == listModule && !r.Guest || class == anyoneModule && r.Guest
	}
	return strings.Contains(r.Modules, strings.ToUpper(class))
}

// isAmbiguous reports whether more lists have the user, and could have accepted the login, than did accept it.
func (r record) isAmbiguous(chain Modules) bool {
	candidates := 0
	for i, m := range chain {
		if classOf(m.Check) == listModule && r.acceptedBy(chain, i) && m.Check.find(r.User).verdict == passed {
			candidates++
		}
	}
	return r.acceptedByFewer(listModule, candidates)
}

// acceptedByFewer reports whether fewer than n modules of a class accepted the login. It is false for a record without Sources.
func (r record) acceptedByFewer(class string, n int) bool {
	return len(r.Sources) > 0 && strings.Count(r.Modules, strings.ToUpper(class)) < n
}

// resume returns the current identity for a record. It takes groups only from the modules that accepted the
// recorded login, because another module may have a different user of the same name.
func (m Modules) resume(r record) *Identity {
	if len(m) > 1 && r.isAmbiguous(m) {
		return nil
	}
	answers := make([]answer, len(m))
	id := m.run(r.User, func(i int, c Checker) answer {
		switch class := classOf(c); {
		case !r.acceptedBy(m, i):
			if f, is := c.(*Files); !is || f.has(r.User) { // a required list refuses the users that it lacks
				answers[i] = answer{verdict: abstained}
			}
		case class == externalModule:
			answers[i] = answer{verdict: passed, user: r.User, groups: r.Groups}
		case class == listModule:
			at, _ := r.position(m, i)
			answers[i] = c.find(cmp.Or(r.Names[at], r.User))
		default:
			answers[i] = c.recheck(r.User, answer{})
		}
		return answers[i]
	})
	if id == nil {
		return nil
	}
	id.method = loginMethod{chain: m, answers: answers, certified: r.Certified}
	if !r.Guest && !id.Proven() { // a removed user does not continue as a guest
		return nil
	}
	return id
}

// WithoutPermissions returns a guard that refuses every operation.
func (g *Guard) WithoutPermissions() *Guard {
	return &Guard{Login: g.Login, Permissions: &Permissions{Temp: &Entry{}}}
}

// RecordOfName returns an identity record, as [Identity.Record] does, for stored work that has
// only a user name. Such work never comes from a login with a token, so the user is either listed in a
// file or from LDAP. The record of an LDAP user has no groups until [Guard.Refresher] has looked them up.
func (g *Guard) RecordOfName(user string) string {
	listed, fromLDAP := record{User: user}, record{User: user}
	if dual, ok := g.Login.(Dual); ok {
		listed.Certified = dual.Plain.resume(listed) == nil
	}
	unlisted, needsLDAP, decided := g.Resume(listed.String()) == nil, false, false
	for _, m := range g.passwordModules() {
		class := classOf(m.Check)
		directory := isDirectory(m.Check)
		if !decided && directory || class == listModule && m.Check.find(user).verdict == passed {
			class = strings.ToUpper(class)
			decided = decided || !directory && m.Flag == Sufficient
		}
		fromLDAP.Modules += class
		needsLDAP = needsLDAP || directory && !decided && (unlisted || !listed.Certified && (m.Flag == Required || m.Flag == Requisite))
	}
	if needsLDAP {
		return fromLDAP.String()
	}
	return listed.String()
}

// RecordOfClaim returns an identity record for a name that a client gave while there were no logins.
// The record is that of the listed user with this name, or else that of a guest.
func (g *Guard) RecordOfClaim(user string) string {
	for _, r := range []record{{User: user}, {User: user, Certified: true}} {
		if g.Resume(r.String()) != nil {
			return r.String()
		}
	}
	return record{User: user, Guest: true}.String()
}

// Pending reports whether the permissions come from an LDAP server that has not answered yet.
func (g *Guard) Pending() bool {
	return g.Directory != nil && g.Permissions != nil && !g.Permissions.fromLDAP && len(g.Permissions.Entries) == 0
}
