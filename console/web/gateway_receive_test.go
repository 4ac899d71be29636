package web

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/internal/testkit/station"
)

// TestSlowLogin checks that a login that hangs on an LDAP server does not block other clients.
func TestSlowLogin(t *testing.T) {
	rs := &readers{all: map[[2]string]*reader{}}
	if _, fresh, err := rs.find([2]string{"ann", "slow"}, ""); !fresh || err != nil {
		t.Fatal(fresh, err)
	}
	if _, _, err := rs.find([2]string{"ann", "slow"}, ""); !errors.Is(err, errBusy) {
		t.Errorf("a second request while the first logs in: %v", err)
	}
	st := station.New(t, broker.Config{})
	r, release, err := rs.acquire(st.Model.With(model.User{Name: "bob"}), "quick")
	if err != nil || r.conn == nil {
		t.Fatal(err)
	}
	release(true)
	rs.unsubscribe("ann", "slow")
	rs.unsubscribe("bob", "quick")
	if len(rs.all) != 0 {
		t.Errorf("%d readers are left", len(rs.all))
	}
}
