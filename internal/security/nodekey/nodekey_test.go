package nodekey

import (
	"crypto/x509"
	"strings"
	"testing"
)

func TestFingerprint(t *testing.T) {
	key := New(NewSeed()).Public()
	for _, typed := range []string{key.String(), " " + strings.ToUpper(key.String()) + "\r\n"} {
		if got, err := Parse(typed); got != key || err != nil {
			t.Errorf("Parse(%q) = %v, %v", typed, got, err)
		}
	}
	for _, wrong := range []string{"", "mq1:61619", key.String()[1:], key.String() + "a", Public{}.String()} {
		if _, err := Parse(wrong); err == nil || !strings.Contains(err.Error(), "52 letters and digits") {
			t.Errorf("Parse(%q): %v", wrong, err)
		}
	}
}

func TestSignatureHoldsForOneKeyPurposeAndMessage(t *testing.T) {
	k, other := New(Seed{1}), New(Seed{2})
	s := k.Sign("a", []byte("b"))
	if !k.Public().Verify("a", []byte("b"), s) {
		t.Error("the signature is not valid")
	}
	if other.Public().Verify("a", []byte("b"), s) || k.Public().Verify("ab", nil, s) || k.Public().Verify("a", []byte("c"), s) {
		t.Error("the signature is valid for something else")
	}
}

func TestCertificateHasTheKey(t *testing.T) {
	k := New(Seed{1})
	c, err := x509.ParseCertificate(k.Certificate().Certificate[0])
	if err != nil || Of(c) != k.Public() {
		t.Fatalf("the certificate has the key %v, want %v: %v", Of(c), k.Public(), err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(New(Seed{1}).Public().String())
	f.Fuzz(func(t *testing.T, text string) {
		if key, err := Parse(text); err == nil {
			if again, err := Parse(key.String()); again != key || err != nil {
				t.Fatalf("%q gives %v, and then %v: %v", text, key, again, err)
			}
		}
	})
}
