package cli

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

func TestExplainRights(t *testing.T) {
	users := access.NewUsers()
	users.Add("ann", "a", "clerks")
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{
		{Kind: access.Queue, Pattern: ">", Write: []string{"admins"}, At: "activemq.xml:7"},
		{Kind: access.Queue, Pattern: "orders.>", Read: []string{"clerks"}, At: "activemq.xml:8"},
	}}}
	x, err := explainRights(g, "ann", message.Destination{Kind: message.Queue, Name: "orders.eu"})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := x.print(&b); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(b.String()), " ")
	want := "queue://orders.eu user ann groups clerks PERMISSION ALLOWED FROM OPERATIONS read yes activemq.xml:8 subscribe, browse " +
		"write no activemq.xml:8, activemq.xml:7 send admin no activemq.xml:8, activemq.xml:7 create (also on first use), delete"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if _, err := explainRights(g, "ghost", message.Destination{Kind: message.Queue, Name: "a"}); err == nil {
		t.Error("no error for an unknown user")
	}
	if _, err := explainRights(nil, "ann", message.Destination{Kind: message.Queue, Name: "a"}); err == nil {
		t.Error("no error for a configuration without authentication")
	}
}
