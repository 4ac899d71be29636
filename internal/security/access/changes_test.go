package access

import (
	"slices"
	"strings"
	"testing"
)

// Changes lists the users and permissions that differ, and no password.
func TestChanges(t *testing.T) {
	guard := func(users map[string]string, entries ...Entry) *Guard {
		u := NewUsers()
		for name, password := range users {
			u.Add(name, password, "g")
		}
		return &Guard{Login: u, Permissions: &Permissions{Entries: entries}}
	}
	q := Entry{Kind: Queue, Pattern: "q", Read: []string{"g"}, At: "f:1"}
	before := guard(map[string]string{"ann": "1", "bob": "2", "carl": "3"}, q, Entry{Kind: Queue, Pattern: "old"})
	moved, other := q, q
	moved.At = "f:7"
	if got := guard(map[string]string{"ann": "1", "bob": "2", "carl": "3"}, moved, Entry{Kind: Queue, Pattern: "old"}).Changes(before); len(got) > 0 {
		t.Errorf("got %q for identical settings", got)
	}
	other.Write = []string{"g"}
	got := guard(map[string]string{"ann": "1", "bob": "x", "dora": "4"}, other, Entry{Kind: Topic, Pattern: "new"}).Changes(before)
	want := []string{
		"added users dora", "removed users carl", "changed the password or groups of bob",
		"added permissions for topic://new", "removed permissions for queue://old", "changed permissions for queue://q",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// A user can have an account in several modules, and each of them can admit a client.
func TestChangesOfEveryModule(t *testing.T) {
	files := func(password string) Module {
		return Module{Sufficient, &Files{passwords: map[string]secret{"app": secretOf(password)}}}
	}
	certified := func(flag Flag, subject string) Certified {
		return Certified{Modules{{flag, &Certificates{subjects: map[string]string{"app": subject}}}}}
	}
	const account, modules = "changed the password or groups of app", "changed the login modules or their settings"
	for name, c := range map[string]struct {
		before, now Login
		want        string
	}{
		"second password":  {Modules{files("1"), files("2")}, Modules{files("1"), files("3")}, account},
		"subject":          {Dual{Modules{files("1")}, certified(Required, "CN=a")}, Dual{Modules{files("1")}, certified(Required, "CN=b")}, account},
		"certificate flag": {certified(Required, "CN=a"), certified(Optional, "CN=a"), modules},
	} {
		before, now := &Guard{Login: c.before}, &Guard{Login: c.now}
		if got := strings.Join(now.Changes(before), "\n"); got != c.want || now.Changes(now) != nil {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// LDAP has no list of users, so its settings are compared.
func TestChangedDirectory(t *testing.T) {
	guard := func(users, queues string) *Guard {
		at, err := newServer("ldap://127.0.0.1:1", "")
		if err != nil {
			t.Fatal(err)
		}
		login := Modules{{Required, &Directory{server: at, users: lookup{base: users}}}}
		return AskingDirectory(login, &DirectoryMap{settings: DirectorySettings{QueueSearchBase: queues}})
	}
	for next, want := range map[*Guard]string{
		guard("ou=live", "ou=live"): "",
		guard("ou=test", "ou=live"): "changed the login modules or their settings",
		guard("ou=live", "ou=test"): "changed the LDAP source of the permissions",
	} {
		if got := strings.Join(next.Changes(guard("ou=live", "ou=live")), "\n"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Removing the authorization plugin allows everything, so no permission is reported as removed.
func TestPermissionsRemoved(t *testing.T) {
	with := &Guard{Login: NewUsers(), Permissions: &Permissions{Entries: []Entry{{Kind: Queue, Pattern: "q"}}}}
	without := &Guard{Login: NewUsers()}
	if got := strings.Join(without.Changes(with), "\n"); !strings.Contains(got, "may do everything") || strings.Contains(got, "q") {
		t.Errorf("authorization disabled: %s", got)
	}
	if got := strings.Join(with.Changes(without), "\n"); !strings.Contains(got, "may do only what the permissions allow") || !strings.Contains(got, "added permissions for queue://q") {
		t.Errorf("authorization enabled: %s", got)
	}
}

// After a reload, an identity is revalidated by the module that accepted it. A user with the same
// name in another module is a different user.
func TestAgain(t *testing.T) {
	chain := func(users, groups string) Modules {
		f, _, err := NewFiles("u", []byte(users), "g", []byte(groups), plain)
		if err != nil {
			t.Fatal(err)
		}
		return Modules{{Sufficient, f}, {Sufficient, Guest{Group: "guests", NoPasswords: true}}}
	}
	old := chain("ann=1", "admins=ann")
	ann, guest := old.Login(&Attempt{User: "ann", Password: "1"}), old.Login(&Attempt{User: "ann"})
	now := chain("ann=1", "users=ann")
	if id := now.Again(ann); id == nil || !slices.Equal(id.Groups, []string{"users"}) {
		t.Errorf("ann is %+v", id)
	}
	if id := now.Again(guest); id == nil || !slices.Equal(id.Groups, []string{"guests"}) {
		t.Errorf("the guest is %+v", id)
	}
	if !ann.Proven() || guest.Proven() || ann.Is(guest) {
		t.Error("a guest named ann is treated as the user ann")
	}
	if id := chain("bob=1", "").Again(ann); id != nil {
		t.Errorf("ann was removed, but Again returned %+v", id)
	}
	if id := chain("ann=2", "admins=ann").Again(ann); id != nil {
		t.Errorf("the password has changed, but Again returned %+v", id)
	}
	if id := now[:1].Again(ann); id != nil {
		t.Errorf("a different chain accepted %+v", id)
	}
}

// Without an entry for temporary destinations, all users may use them.
func TestTemporaryPermissionsRemoved(t *testing.T) {
	with := &Guard{Login: NewUsers(), Permissions: &Permissions{Temp: &Entry{}}}
	without := &Guard{Login: NewUsers(), Permissions: &Permissions{}}
	if got, want := without.Changes(with), []string{"allowed every user to use temporary destinations"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
