package access

import "testing"

// TestJettyHashes has hashes from md5sum, sha256sum and the crypt function of the C library.
func TestJettyHashes(t *testing.T) {
	for hash, password := range map[string]string{
		"MD5:5ebe2294ecd0e0f08eab7690d2a6ee69":                                        "secret",
		"MD5:5EBE2294ECD0E0F08EAB7690D2A6EE69":                                        "secret",
		"MD:SHA-256:2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b": "secret",
		"CRYPT:adF1BEU7zm2Iw":                                                         "secret",
		"CRYPT:Z.hgbK833fdLU":                                                         "a longer password",
	} {
		users := NewUsers()
		if err := users.AddJettyHash("ann", hash, "admin"); err != nil {
			t.Fatal(err)
		}
		for given, want := range map[string]bool{password: true, "x" + password: false, "": false, hash: false, hash[len("MD5:"):]: false} {
			if got := users.Login(&Attempt{User: "ann", Password: given}) != nil; got != want {
				t.Errorf("%s with the password %q: got %v", hash, given, got)
			}
		}
	}
	for _, wrong := range []string{"MD5:", "MD5:abcd", "CRYPT:a", "MD:SHA3:00"} {
		users := NewUsers()
		if err := users.AddJettyHash("ann", wrong, "admin"); err == nil || users.Find("ann") != nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}
