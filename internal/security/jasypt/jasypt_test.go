package jasypt

import (
	"errors"
	"strings"
	"testing"
)

// vectors were made by jasypt 1.9.3 with the password "activemq".
const vectors = `PBEWithMD5AndDES|secret|jztR+gPyJKeIXK6iQ45N0g==
PBEWithMD5AndDES||3Gwta6T6KXnob/Yo2hio1A==
PBEWithMD5AndDES|grüße, 16 bytes|dDiHVrDrN8eArihAq2UgakG36QYQUB/Xw9jhWDNt/1M=
PBEWITHHMACSHA256ANDAES_256|secret|wjZfou10M6DO3pARioL2yhq18BSk+EyrLVL0Toh3T+JswG0vqRRXDYzKT3AZ9nT7
PBEWITHHMACSHA256ANDAES_256||NArBpUjomGntLCVk5boMtLqcHsPGuQ2yoCbOOnSc/uYZ1LqleaCqmb0VmolPBQm4
PBEWITHHMACSHA256ANDAES_256|grüße, 16 bytes|WtiRQxZgi3KkSxjDjJkz8ZGhhELz7viJRFA7XzJBtEyGL/GDxpx9HXfKTkd4q1xGh7940uYjIE0ObAo9GXBGwA==
PBEWITHSHA1ANDDESEDE|secret|aWxvzES5y7nimCRkq760Ug==
PBEWITHSHA1ANDDESEDE|grüße, 16 bytes|BywX9JNgMHsYIvaLL1/NHJsF5UrB0b4Su9zbBVaxFTg=
PBEWithMD5AndTripleDES|secret|LitY0kPItgOq/NqsQ6TQ9A==
PBEWithMD5AndTripleDES|grüße, 16 bytes|L8fvc7dAq3hOSN5eys3BTa8iSHYWpYJGPG5nuc/5adg=
PBEWithSHA1AndRC2_40|a-long-secret|OYWjwt9rINEuZcf/xdkL1R+zS2sptRVN
PBEWithSHA1AndRC2_128|a-long-secret|rOTzNjKFcqBWpTQ64fwW9h4DWaSQsYRn
PBEWithHmacSHA512/256AndAES_256|a-long-secret|57YVpYIzOrRK+6xwKNBl9AHVYpuoZ5eqvC3s0L7Q57JdeFQD9JUBOXuK2VIQyRIU
PBEWITHHMACSHA512ANDAES_128|secret|AgghY5Ie4jX8F0ctBRc1JmXj8AaWndvC6odxecytlhdwysV1KM4NvUiv/lO4b+44
PBEWITHHMACSHA1ANDAES_256|secret|F1vt5DO3MlRaiWDfPlVw4eNpS/Hc8SRncjUyeJI2qKUereKkNJTmVu3Y8+77n2Hs`

func TestVectors(t *testing.T) {
	for line := range strings.SplitSeq(vectors, "\n") {
		part := strings.Split(line, "|")
		for _, algorithm := range []string{part[0], strings.ToLower(part[0])} {
			c, err := New(algorithm, "activemq")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := c.Decrypt(part[2]); got != part[1] || err != nil {
				t.Errorf("%s: got %q, %v", line, got, err)
			}
			other, err := c.Encrypt(part[1])
			if err != nil || other == part[2] {
				t.Errorf("%s: encrypting again returned %q, %v", line, other, err)
			}
			if got, err := c.Decrypt(other); got != part[1] || err != nil {
				t.Errorf("%s: the round trip returned %q, %v", line, got, err)
			}
		}
	}
}

func TestRefused(t *testing.T) {
	for _, c := range []struct{ algorithm, password, want string }{
		{"", "", "no encryption password"}, {"ROT13", "x", "use PBEWithMD5AndDES or PBEWITHHMACSHA256ANDAES_256"},
	} {
		if _, err := New(c.algorithm, c.password); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	c, err := New("", "another")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"jztR+gPyJKeIXK6iQ45N0g==", "", "AAAA", "jztR+gPyJKeIXK6iQ45N0gA="} {
		if got, err := c.Decrypt(text); !errors.Is(err, ErrPassword) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	if _, err := c.Decrypt("%"); err == nil {
		t.Error("% was accepted as base64")
	}
}

func TestUnwrap(t *testing.T) {
	for value, want := range map[string]string{"ENC(a+/=)": "a+/=", " ENC(a) ": "a", "ENC()": "", "a": "!", "ENC(a": "!", "xENC(a)": "!"} {
		got, ok := Unwrap(value)
		if !ok {
			got = "!"
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}

// FuzzDecrypt checks that any input is either decrypted or rejected with an error.
func FuzzDecrypt(f *testing.F) {
	for line := range strings.SplitSeq(vectors, "\n") {
		part := strings.Split(line, "|")
		f.Add(part[0], part[2])
	}
	f.Fuzz(func(t *testing.T, algorithm, text string) {
		c, err := New(algorithm, "activemq")
		if err != nil {
			return
		}
		if clear, err := c.Decrypt(text); err != nil && clear != "" {
			t.Errorf("got both %q and the error %v", clear, err)
		}
	})
}
