package link

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/testkit/memnet"
)

// keylessCases runs a test beside the node "a:1", which dials "old:1", once without certificates and once with them.
// The handler of that node admits everybody.
func keylessCases(t *testing.T, test func(t *testing.T, a *member, old Network, certificates *tls.Config)) {
	for _, name := range []string{"without certificates", "with certificates"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var certificates *tls.Config
				if name == "with certificates" {
					certificates = selfSignedConfig(t, "a", "old")
					certificates.ServerName = "a"
				}
				n := memnet.New(1)
				a := joinWith(t, n.Host("a"), "a", 1, 1, func(c *Config) { c.TLS = certificates }, "old:1")
				defer a.leave(t)
				test(t, a, n.Host("old"), certificates)
			})
		})
	}
}

func TestKeylessDialerGetsTheUpgradeStep(t *testing.T) {
	keylessCases(t, func(t *testing.T, a *member, network Network, certificates *tls.Config) {
		raw, err := network.Dial(t.Context(), "a:1")
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		c := plainConn(raw)
		if certificates != nil {
			secure := tls.Client(raw, certificates)
			if err := secure.Handshake(); err != nil {
				t.Fatal(err)
			}
			c.Conn = secure
		}
		old := New(Config{Token: a.cfg.Token, Handler: a.cfg.Handler, Self: func() Hello { return Hello{ID: 2, Address: "old:1"} }})
		_, err = old.dialHandshake(c, "")
		if verdict, refused := errors.AsType[refusal](err); !refused || !strings.Contains(verdict.reason, UpgradeStep) {
			t.Errorf("the handshake of the keyless node ends with: %v", err)
		}
	})
}

func TestKeylessAcceptorIsReportedWithTheUpgradeStep(t *testing.T) {
	keylessCases(t, func(t *testing.T, a *member, network Network, certificates *tls.Config) {
		l, err := network.Listen("old:1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				answerWithoutKey(c, certificates)
			}
		}()
		<-time.After(10 * time.Second)
		if reason := a.Refusals()["old:1"]; !strings.Contains(reason, UpgradeStep) || a.lines.count(UpgradeStep) != 1 {
			t.Errorf("the reason is %q, and the log is:\n%s", reason, a.lines.all())
		}
	})
}

// answerWithoutKey answers a TLS handshake as release 0.4 does.
func answerWithoutKey(c net.Conn, certificates *tls.Config) {
	defer c.Close()
	if certificates != nil {
		drain(tls.Server(c, certificates))
		return
	}
	_, _ = io.WriteString(c, magic) // the dialer reports a failure
	drain(c)
}
