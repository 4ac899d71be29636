package access

import (
	"slices"
	"strings"
	"testing"
)

// external imitates a module that learns groups only at a login. It accepts the password
// "external".
type external struct{ Guest }

func (external) check(a *Attempt) answer {
	if a.Password != "external" {
		return answer{}
	}
	return answer{verdict: passed, user: a.User, groups: []string{"remote"}}
}

func filesWith(t *testing.T, name, users, groups string) Module {
	t.Helper()
	f, _, err := NewFiles(name, []byte(users), "groups", []byte(groups), plain)
	if err != nil {
		t.Fatal(err)
	}
	return Module{Sufficient, f}
}

func usersWith(groups string) *Users {
	u := NewUsers()
	u.AllowAnonymous("anonymous", "public")
	if groups != "" {
		u.Add("ann", "pw", groups)
	}
	return u
}

// TestResume: a recorded user has the current groups of files, and the recorded groups of external modules.
func TestResume(t *testing.T) {
	sales, moved := filesWith(t, "a/users", "ann=pw", "sales=ann"), filesWith(t, "b/users", "ann=new", "stock=ann")
	empty, namesake := filesWith(t, "a/users", "bob=pw", ""), filesWith(t, "c/users", "ann=other", "admins=ann")
	remote, guest := Module{Sufficient, external{}}, Module{Sufficient, Guest{User: "guest", Group: "guests"}}
	for name, c := range map[string]struct {
		user, password string
		then, now      Login
		want           string // groups; empty if the user can no longer log in
	}{
		"other groups":              {"ann", "pw", usersWith("sales"), usersWith("stock"), "stock"},
		"removed":                   {"ann", "pw", usersWith("sales"), usersWith(""), ""},
		"anonymous":                 {"", "", usersWith(""), usersWith(""), "public"},
		"anonymous is switched off": {"", "", usersWith(""), NewUsers(), ""},
		"moved to JAAS":             {"ann", "pw", usersWith("sales"), Modules{moved}, "stock"},
		"another node's files":      {"ann", "pw", Modules{sales}, Modules{moved}, "stock"},
		"module added":              {"ann", "pw", Modules{sales}, Modules{remote, sales}, "sales"},
		"removed, guests allowed":   {"ann", "pw", Modules{sales, guest}, Modules{empty, guest}, ""},
		"removed, a namesake stays": {"ann", "pw", Modules{sales, namesake}, Modules{empty, namesake}, ""},
		"reordered":                 {"ann", "pw", Modules{sales, namesake}, Modules{namesake, sales}, "sales"},
		"a namesake is added":       {"ann", "pw", Modules{sales}, Modules{namesake, sales}, "sales"},
		"renamed beside a namesake": {"ann", "pw", Modules{sales}, Modules{namesake, moved}, ""},
		"not in a required list":    {"ann", "external", Modules{remote}, Modules{{Required, empty.Check}, remote}, ""},
		"in a required list":        {"ann", "external", Modules{remote}, Modules{{Required, sales.Check}, remote}, "remote"},
		"before a required list":    {"ann", "external", Modules{remote}, Modules{remote, {Required, empty.Check}}, "remote"},
		"only a namesake's module":  {"ann", "pw", Modules{sales, namesake}, Modules{namesake}, ""},
		"guest with a user's name":  {"ann", "wrong", Modules{sales, guest}, Modules{sales, guest}, "guests"},
		"external":                  {"ann", "external", Modules{sales, remote}, Modules{sales, remote}, "remote"},
		"external module removed":   {"ann", "external", Modules{sales, remote}, Modules{sales}, ""},
		"dual":                      {"ann", "pw", Dual{Plain: Modules{sales}}, Dual{Plain: Modules{moved}}, "stock"},
	} {
		then := c.then.Login(&Attempt{User: c.user, Password: c.password})
		text := then.Record()
		if c.password != "" && strings.Contains(text, `"`+c.password+`"`) {
			t.Errorf("%s: the record contains the password: %s", name, text)
		}
		now := (&Guard{Login: c.now}).Resume(text)
		switch {
		case now == nil && c.want == "":
		case now == nil || !slices.Equal(now.Groups, Groups(c.want)) || c.want == "":
			t.Errorf("%s: %+v, want the groups %q", name, now, c.want)
		case !now.Matches(text):
			t.Errorf("%s: %+v does not match its record %s", name, now, text)
		}
	}
	chain := Modules{sales, guest}
	if chain.Login(&Attempt{User: "ann", Password: "wrong"}).Matches(chain.Login(&Attempt{User: "ann", Password: "pw"}).Record()) {
		t.Error("a guest who gives a user's name matches that user's record")
	}
}

// FuzzResume: no text is resumed as a user who is not in the files.
func FuzzResume(f *testing.F) {
	f.Add(`{"user":"ann","modules":"Lg"}`)
	f.Add(`{"user":"ann","modules":"İ","guest":true}`)
	files, _, err := NewFiles("users", []byte("ann=pw"), "groups", nil, plain)
	if err != nil {
		f.Fatal(err)
	}
	g := &Guard{Login: Modules{{Sufficient, files}, {Sufficient, Guest{User: "guest"}}}}
	f.Fuzz(func(t *testing.T, text string) {
		if id := g.Resume(text); id != nil && id.Proven() && id.User != "ann" {
			t.Errorf("%q is resumed as %+v", text, id)
		}
	})
}

// A name without a record belongs to a listed user, unless the login must have involved LDAP.
func TestRecordOfName(t *testing.T) {
	sales := filesWith(t, "users", "ann=pw", "sales=ann")
	ldap, token := Module{Sufficient, new(Directory)}, Module{Sufficient, external{}}
	for name, c := range map[string]struct {
		user     string
		login    Login
		asksLDAP bool
		want     string // groups before a lookup
	}{
		"listed":            {"ann", Modules{ldap, sales}, false, "sales"},
		"not listed":        {"bob", Modules{sales, ldap}, true, ""},
		"LDAP is required":  {"ann", Modules{{Required, sales.Check}, {Required, ldap.Check}}, true, "sales"},
		"the list suffices": {"ann", Modules{sales, {Required, ldap.Check}}, false, "sales"},
		"tokens were added": {"ann", Modules{token, sales}, false, "sales"},
		"dual":              {"bob", Dual{Plain: Modules{ldap}}, true, ""},
	} {
		g := &Guard{Login: c.login}
		text := g.RecordOfName(c.user)
		if id := g.Resume(text); id == nil || strings.Join(id.Groups, ",") != c.want || (g.Refresher(text) != nil) != c.asksLDAP {
			t.Errorf("%s: the record %s resumes as %+v", name, text, id)
		}
	}
}

func TestRecordFollowsItsExternalModule(t *testing.T) {
	staff, partners := Module{Sufficient, &Directory{users: lookup{base: "ou=staff"}}}, Module{Sufficient, &Directory{users: lookup{base: "ou=partners"}}}
	token := Module{Sufficient, new(tokens)}
	for name, c := range map[string]struct {
		then, now Modules // the first module of then has accepted the login
		want      []bool
	}{
		"two directories":       {Modules{staff, partners}, Modules{partners, staff}, []bool{false, true}},
		"token and directory":   {Modules{token, staff}, Modules{staff, token}, []bool{false, true}},
		"directory for a token": {Modules{token}, Modules{staff}, []bool{false}},
		"changed directory":     {Modules{staff}, Modules{partners}, []bool{true}},
	} {
		id := Identity{User: "ann", method: loginMethod{chain: c.then, answers: []answer{{verdict: passed}}}}
		for i, want := range c.want {
			if got := parseRecord(id.Record()).acceptedBy(c.now, i); got != want {
				t.Errorf("%s: module %d has accepted the login: %v, want %v", name, i, got, want)
			}
		}
	}
}

// Two LDAP modules on one server change places while a user is connected.
func TestOpenLoginStaysWithItsDirectory(t *testing.T) {
	module := func(base string) Module { return Module{Sufficient, &Directory{users: lookup{base: base}}} }
	partners, staff := module("ou=partners"), module("ou=staff")
	id := &Identity{User: "ann", Principal: "ann", method: loginMethod{chain: Modules{partners, staff}, answers: []answer{{verdict: passed, user: "ann"}}}}
	swapped := Modules{staff, partners}
	if now := swapped.Again(id); now != nil && parseRecord(now.Record()).acceptedBy(swapped, 0) {
		t.Error("the jobs of a partner get the groups of a namesake in the staff")
	}
	if (Modules{partners, module("ou=other")}).Again(id) == nil {
		t.Error("the change of another module has ended the login")
	}
}

func TestRefreshWithSeveralDirectories(t *testing.T) {
	s := newSlapd(t)
	module := func(flag Flag, filter string) Module {
		return Module{flag, s.module(`userSearchMatching="(&(uid={0})(` + filter + `))"`)[0].Check}
	}
	const has, hasToo, lacks = "sn=A", "cn=Ann", "sn=B" // whether a module has the user
	one, both := Modules{module(Required, "sn=*")}, Modules{module(Required, has), module(Required, hasToo)}
	for name, c := range map[string]struct {
		then, now Modules
		resumes   bool
	}{
		"unchanged":                   {both, both, true},
		"left a required one":         {both, Modules{both[0], module(Required, lacks)}, false},
		"left an optional one":        {both, Modules{both[0], module(Optional, lacks)}, true},
		"moved before a required one": {one, Modules{module(Sufficient, has), module(Required, lacks)}, true},
		"moved beside a namesake":     {one, Modules{module(Sufficient, has), module(Sufficient, hasToo)}, false},
	} {
		g := &Guard{Login: c.now}
		text, err := g.Refresher(c.then.Login(&Attempt{User: "ann", Password: "a"}).Record())(t.Context())
		if id := g.Resume(text); err != nil || (id != nil) != c.resumes {
			t.Errorf("%s: the record %s resumes: %v, error: %v", name, text, id != nil, err)
		}
	}
}
