package cli

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/security/access"
)

// runWithInput runs a command with text as its standard input, and returns its output or its error.
func runWithInput(t *testing.T, text string, args ...string) string {
	t.Helper()
	var out, errors strings.Builder
	c := New(node.World{})
	c.SetArgs(args)
	c.SetIn(strings.NewReader(text))
	c.SetOut(&out)
	c.SetErr(&errors)
	if err := c.ExecuteContext(t.Context()); err != nil {
		return "error: " + err.Error()
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// TestEncryptAndDecrypt checks that decrypt reverses encrypt, and that both use ActiveMQ's output
// format.
func TestEncryptAndDecrypt(t *testing.T) {
	t.Setenv(config.EncryptionVariable, "key")
	for _, algorithm := range []string{"PBEWithMD5AndDES", "PBEWITHHMACSHA256ANDAES_256"} {
		text, ok := strings.CutPrefix(runWithInput(t, "s3cret\n", "encrypt", "--algorithm", algorithm), "Encrypted text: ")
		if !ok {
			t.Fatalf("got %q", text)
		}
		for _, input := range []string{text, "ENC(" + text + ")"} {
			if got := runWithInput(t, "", "decrypt", "--algorithm", algorithm, "--input", input); got != "Decrypted text: s3cret" {
				t.Errorf("%s: got %q", algorithm, got)
			}
		}
		if got := runWithInput(t, "", "decrypt", "--algorithm", algorithm, "--input", text, "--password", "other"); strings.Contains(got, "s3cret") {
			t.Errorf("%s with another password: %q", algorithm, got)
		}
	}
	t.Setenv(config.EncryptionVariable, "")
	if got := runWithInput(t, "x", "encrypt"); !strings.Contains(got, "set "+config.EncryptionVariable) {
		t.Errorf("without a password: %q", got)
	}
}

// TestPasswordHash checks that the printed hash works in place of the password.
func TestPasswordHash(t *testing.T) {
	hash := runWithInput(t, "s3cret\r\n", "password", "hash")
	users := access.NewUsers()
	users.Add("ann", hash, "")
	if id := users.Login(&access.Attempt{User: "ann", Password: "s3cret"}); id == nil {
		t.Errorf("the hash %q does not match the password", hash)
	}
	if got := runWithInput(t, "", "password", "hash"); !strings.HasPrefix(got, "error: read the password") {
		t.Errorf("without a password: %q", got)
	}
}
