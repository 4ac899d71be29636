package access

import (
	"slices"
	"strings"
	"testing"
)

// TestChanges: the log gets to know who and what has changed, and no password.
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
		t.Errorf("nothing has changed, and it says %q", got)
	}
	other.Write = []string{"g"}
	got := guard(map[string]string{"ann": "1", "bob": "x", "dora": "4"}, other, Entry{Kind: Topic, Pattern: "new"}).Changes(before)
	want := []string{
		"new users dora", "users that are gone carl", "users with another password or other groups bob",
		"new permissions for topic://new", "no permissions any more for queue://old", "other permissions for queue://q",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// TestPermissionsGoAltogether: then everybody has all rights, and nobody has lost any.
func TestPermissionsRemoved(t *testing.T) {
	with := &Guard{Login: NewUsers(), Permissions: &Permissions{Entries: []Entry{{Kind: Queue, Pattern: "q"}}}}
	without := &Guard{Login: NewUsers()}
	if got := strings.Join(without.Changes(with), "\n"); !strings.Contains(got, "may do everything") || strings.Contains(got, "q") {
		t.Errorf("they go: %s", got)
	}
	if got := strings.Join(with.Changes(without), "\n"); !strings.Contains(got, "nobody may do more") || !strings.Contains(got, "new permissions for queue://q") {
		t.Errorf("they come: %s", got)
	}
}

// TestAgain: after a change somebody is who he was, by the module that let him in. A user of the
// same name in another module is another one.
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
	now := chain("ann=2", "users=ann")
	if id := now.Again(ann); id == nil || !slices.Equal(id.Groups, []string{"users"}) {
		t.Errorf("ann is %+v", id)
	}
	if id := now.Again(guest); id == nil || !slices.Equal(id.Groups, []string{"guests"}) {
		t.Errorf("the guest is %+v", id)
	}
	if !ann.Proven() || guest.Proven() || ann.Is(guest) {
		t.Error("a guest who says to be ann is taken for her")
	}
	if id := chain("bob=1", "").Again(ann); id != nil {
		t.Errorf("ann is gone, and still %+v", id)
	}
	if id := now[:1].Again(ann); id != nil {
		t.Errorf("other modules let in %+v", id)
	}
}
