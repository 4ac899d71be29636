package access

import "testing"

// As in ActiveMQ, a user without groups can log in, but the group "*" does not match that user.
func TestUsers(t *testing.T) {
	u := NewUsers()
	if !u.Add("ann", "a", "users, admins,users") || !u.Add("nobody", "n", "") || u.Add("ann", "b", " users , admins") {
		t.Error("Add must return false only for the second ann")
	}
	g := &Guard{Login: u, Permissions: &Permissions{Entries: []Entry{{Kind: Queue, Pattern: "q", Read: []string{"*"}, At: "f:1"}}}}
	for _, c := range [][3]string{{"ann", "a", "User name [ann] or password is invalid."}, {"ghost", "a", "User name [ghost] or password is invalid."}, {"", "", "User name [null] or password is invalid."}, {"ann", "b", ""}} {
		id, err := g.Enter(Attempt{User: c[0], Password: c[1]})
		switch {
		case c[2] == "" && (err != nil || len(id.Groups) != 2):
			t.Errorf("%s is %v, %v", c[0], id, err)
		case c[2] != "" && (err == nil || err.Error() != c[2]):
			t.Errorf("%s: %v", c[0], err)
		}
	}
	groupless, err := g.Enter(Attempt{User: "nobody", Password: "n"})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Check(groupless, Read, Destination{Queue, "q"}); err == nil || err.Error() != "User nobody is not authorized to read from: queue://q" {
		t.Errorf("got %v", err)
	}
	u.AllowAnonymous("anonymous", "guests")
	if id, err := g.Enter(Attempt{User: "", Password: ""}); err != nil || id.User != "anonymous" || g.Check(id, Read, Destination{Queue, "q"}) != nil {
		t.Errorf("anonymous login: %v, %v", id, err)
	}
	if _, err := g.Enter(Attempt{User: "", Password: "x"}); err == nil {
		t.Error("a password without a name was accepted as anonymous")
	}
	if u.Find("anonymous") == nil || u.Find("ghost") != nil || u.Find("ann") == nil {
		t.Error("Find returned a wrong result")
	}
	g.Permissions = nil
	if err := g.Check(groupless, Delete, Destination{Queue, "q"}); err != nil {
		t.Errorf("without an authorizationPlugin: %v", err)
	}
}
