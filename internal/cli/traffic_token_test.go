package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestTokenFile(t *testing.T) {
	const token = "eyJhbGciOiJFUzI1NiJ9.e30.c2lnbmF0dXJl"
	dir := t.TempDir()
	file := ca.File(t, dir, "token", []byte(token+"\n"))
	tr := &traffic{destination: "/queue/a", threads: 1, tokenFile: file}
	if err := tr.prepare(io.Discard); err != nil || tr.options(0).Passcode != token {
		t.Errorf("the passcode is %q, error %v", tr.options(0).Passcode, err)
	}
	for want, tr := range map[string]*traffic{
		"cannot be used together":            {tokenFile: file, password: "secret"},
		"must be the name of a file":         {tokenFile: token},
		"no such file":                       {tokenFile: file + ".missing"},
		"must contain only a JSON Web Token": {tokenFile: ca.File(t, dir, "response", []byte(`{"access_token":"`+token+`"}`))},
	} {
		if err := tr.readToken(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), token) {
			t.Errorf("got %v, want %q without the token", err, want)
		}
	}
}
