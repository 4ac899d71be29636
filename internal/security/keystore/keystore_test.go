package keystore

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/quorate/quorate/internal/testkit/ca"
)

const secret = "chängeit"

// TestFormats reads a key and its chain from each file format, as written by other libraries.
func TestFormats(t *testing.T) {
	pair := ca.New(t, "authority").Issue(t, "broker")
	files := map[string][]byte{"JKS": writeJKS(t, pair), "PEM": pair.PEM(t)}
	for name, e := range map[string]*pkcs12.Encoder{
		"RC2 and 3DES": pkcs12.LegacyRC2, "3DES": pkcs12.LegacyDES, "AES": pkcs12.Modern2023, "AES and PBMAC1": pkcs12.Modern2026,
	} {
		var err error
		if files[name], err = e.Encode(pair.Key, pair.Cert, pair.Chain()[1:], secret); err != nil {
			t.Fatal(err)
		}
	}
	for name, data := range files {
		t.Run(name, func(t *testing.T) {
			keys, err := Keys(data, Passwords{Store: secret})
			if err != nil || len(keys) != 1 {
				t.Fatalf("got %d keys: %v", len(keys), err)
			}
			if k := keys[0]; !slices.EqualFunc(k.Chain, pair.Chain(), (*x509.Certificate).Equal) || !matchesKey(pair.Cert, k.Private) {
				t.Errorf("got another key, or a chain of %d", len(k.Chain))
			}
			if name == "PEM" {
				return
			}
			for _, wrong := range []string{"", "changeit"} {
				if _, err := Keys(data, Passwords{Store: wrong}); !errors.Is(err, ErrPassword) {
					t.Errorf("with the password %q: %v", wrong, err)
				}
			}
		})
	}
}

func writeJKS(t testing.TB, pair *ca.Pair) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	pw := []byte("ch\xe4ngeit") // the library takes one byte for each character of secret
	e := jks.PrivateKeyEntry{CreationTime: time.Now(), PrivateKey: der}
	for _, c := range pair.Chain() {
		e.CertificateChain = append(e.CertificateChain, jks.Certificate{Type: "X509", Content: c.Raw})
	}
	ks := jks.New()
	if err := ks.SetPrivateKeyEntry("broker", e, pw); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := ks.Store(&b, pw); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// script runs a shell script in a temporary directory that contains the given files.
func script(t *testing.T, text string, files map[string][]byte) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, data := range files {
		ca.File(t, dir, name, data)
	}
	cmd := exec.Command("sh", "-ec", text)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1", "LC_ALL=C.UTF-8")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return dir
}

func readFile(t *testing.T, dir, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestKeytool reads stores that contain a key and a CA certificate. Java trusts certificates with
// its trust attribute and each key's own certificate, but not the key's issuers.
func TestKeytool(t *testing.T) {
	if _, err := exec.LookPath("keytool"); err != nil {
		t.Skip("keytool is not installed")
	}
	clients, public := ca.New(t, "clients"), ca.New(t, "public")
	dir := script(t, `
		openssl pkcs12 -export -in broker.pem -out PKCS12 -name broker -passout pass:changeit
		keytool -importcert -noprompt -keystore PKCS12 -storepass changeit -alias clients -file clients.pem
		keytool -importkeystore -noprompt -srckeystore PKCS12 -srcstorepass changeit -srcalias broker -destkeystore JKS -deststoretype JKS -deststorepass €-changeit -destkeypass €-changeit
		keytool -importkeystore -noprompt -srckeystore PKCS12 -srcstorepass changeit -destkeystore JCEKS -deststoretype JCEKS -deststorepass changeit`,
		map[string][]byte{"broker.pem": public.Issue(t, "broker").PEM(t), "clients.pem": ca.Certificates(clients.Cert)})
	for kind, c := range map[string]struct{ password, trusted string }{
		"JKS": {"€-changeit", "broker"}, "JCEKS": {"changeit", "broker clients"}, "PKCS12": {"changeit", "broker clients"},
	} {
		t.Run(kind, func(t *testing.T) {
			data := readFile(t, dir, kind)
			keys, err := Keys(data, Passwords{Store: c.password})
			if err != nil || len(keys) != 1 || keys[0].Alias != "broker" || len(keys[0].Chain) != 2 {
				t.Errorf("got %+v, %v", keys, err)
			}
			trusted, _, err := Trusted(data, c.password)
			var names []string
			for _, c := range trusted {
				names = append(names, c.Subject.CommonName)
			}
			slices.Sort(names)
			if got := strings.Join(names, " "); err != nil || got != c.trusted {
				t.Errorf("got %s, %v", got, err)
			}
		})
	}
}

// Java ignores the keys that a TLS connection does not use, whatever their algorithm.
func TestKeyOfAnotherAlgorithmIsSkipped(t *testing.T) {
	ed448, _ := hex.DecodeString("3047020100300506032b6571043b0439" + strings.Repeat("01", 57))
	other := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: ed448})
	if keys, err := Keys(append(other, ca.New(t, "authority").PEM(t)...), Passwords{}); err != nil || len(keys) != 1 {
		t.Errorf("got %d keys: %v", len(keys), err)
	}
	if _, err := Keys(other, Passwords{}); err == nil || !strings.Contains(err.Error(), "create an RSA or EC key") {
		t.Errorf("without a usable key: %v", err)
	}
}

// streamed encodes a value as NSS does: with indefinite lengths, and with long octet strings in pieces.
func streamed(p *ber.Packet) []byte {
	isString := p.Tag == ber.TagOctetString || p.ClassType == ber.ClassContext
	if p.TagType == ber.TypePrimitive && (!isString || p.Data.Len() < 100) {
		return p.Bytes()
	}
	out := []byte{p.Bytes()[0] | byte(ber.TypeConstructed), 0x80}
	for _, child := range p.Children {
		out = append(out, streamed(child)...)
	}
	if p.TagType == ber.TypePrimitive {
		data := p.Data.Bytes()
		if inner, err := ber.DecodePacketErr(data); err == nil && bytes.Contains(data, []byte("\x2a\x86\x48\x86\xf7\x0d\x01\x07")) { // the list of safes
			data = streamed(inner)
		}
		for piece := range slices.Chunk(data, 100) {
			out = append(append(out, byte(ber.TagOctetString), byte(len(piece))), piece...)
		}
	}
	return append(out, 0, 0)
}

func TestBER(t *testing.T) {
	pair := ca.New(t, "authority").Issue(t, "broker")
	der, err := pkcs12.Modern2023.Encode(pair.Key, pair.Cert, pair.Chain()[1:], secret)
	if err != nil {
		t.Fatal(err)
	}
	file := ber.DecodePacket(der)
	file.Children = file.Children[:2] // the MAC covers the DER of the safes
	if keys, err := Keys(streamed(file), Passwords{Store: secret}); err != nil || len(keys) != 1 || len(keys[0].Chain) != 2 {
		t.Errorf("got %+v, %v", keys, err)
	}
}

// TestOpenssl reads the formats that different versions of openssl write.
func TestOpenssl(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	authority := ca.New(t, "authority")
	dir := script(t, `
		export="openssl pkcs12 -export -in broker.pem -passout pass:changeit"
		$export -out usual
		$export -out plain -nomac -keypbe NONE -certpbe NONE
		$export -out old -certpbe PBE-SHA1-3DES -keypbe PBE-SHA1-3DES -macalg sha1
		$export -out long -certpbe AES-128-CBC -keypbe AES-192-CBC -macalg sha512
		openssl pkcs8 -topk8 -in broker.pem -passout pass:changeit > sealed
		cat broker.pem >> sealed
		openssl pkcs12 -export -nokeys -in authority.pem -out trust -passout pass:changeit`,
		map[string][]byte{"broker.pem": authority.Issue(t, "broker").PEM(t), "authority.pem": ca.Certificates(authority.Cert)})
	for _, name := range []string{"usual", "plain", "old", "long", "sealed"} {
		keys, err := Keys(readFile(t, dir, name), Passwords{Store: "changeit"})
		if err != nil || len(keys) == 0 || len(keys[0].Chain) != 2 {
			t.Errorf("%s: got %+v, %v", name, keys, err)
		}
	}
	if trusted, unreadable, err := Trusted(readFile(t, dir, "trust"), "changeit"); err != nil || len(trusted) != 1 || unreadable != nil {
		t.Errorf("trust: got %d, %v, %v", len(trusted), unreadable, err)
	}
}

// TestErrors checks that errors describe the problem with a file.
func TestErrors(t *testing.T) {
	pair := ca.New(t, "authority")
	certificate := ca.Certificates(pair.Cert)
	request := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST"})
	key, _, _ := bytes.Cut(pair.PEM(t), []byte("-----BEGIN CERT"))
	for want, data := range map[string][]byte{
		"the file is empty":                      nil,
		"not in JKS, PKCS #12 or PEM format":     []byte("<broker/>"),
		"private key, only certificates":         certificate,
		"only a certificate request":             append(request, key...),
		"no private key, but certificates in PK": pem.EncodeToMemory(&pem.Block{Type: "PKCS7"}),
		"has no certificate in the file":         key,
		"incomplete or damaged":                  {0xce, 0xce, 0xce, 0xce, 0, 0, 0, 2},
		"the password is wrong, or the file is":  writeJKS(t, pair)[:600],
	} {
		if _, err := Keys(data, Passwords{Store: secret}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// TestKeyWithItsOwnPassword reads a JKS store whose key has a separate password.
func TestKeyWithItsOwnPassword(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	pair := (*ca.Pair)(nil).For(t, key, "broker")
	ks := jks.New()
	e := jks.PrivateKeyEntry{PrivateKey: x509.MarshalPKCS1PrivateKey(key), CertificateChain: []jks.Certificate{{Type: "X509", Content: pair.Cert.Raw}}}
	if err := ks.SetPrivateKeyEntry("broker", e, []byte("inner")); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := ks.Store(&b, []byte("outer")); err != nil {
		t.Fatal(err)
	}
	if _, err := Keys(b.Bytes(), Passwords{Store: "outer", Key: "inner"}); err != nil {
		t.Error(err)
	}
	if _, err := Keys(b.Bytes(), Passwords{Store: "outer"}); !errors.Is(err, ErrPassword) {
		t.Errorf("without the key password: %v", err)
	}
	if trusted, _, err := Trusted(b.Bytes(), ""); err != nil || len(trusted) != 1 {
		t.Errorf("certificate without a password: %d, %v", len(trusted), err)
	}
}

func FuzzRead(f *testing.F) {
	pair := ca.New(f, "authority")
	f.Add(pair.PEM(f), "")
	f.Add(writeJKS(f, pair), "")
	for _, e := range []*pkcs12.Encoder{pkcs12.LegacyRC2, pkcs12.Modern2026} {
		data, err := e.Encode(pair.Key, pair.Cert, nil, "x")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, "x")
	}
	f.Fuzz(func(t *testing.T, data []byte, password string) {
		keys, err := Keys(data, Passwords{Store: password})
		for _, k := range keys {
			if err != nil || k.Private == nil || len(k.Chain) == 0 {
				t.Errorf("incomplete key: %+v, %v", k, err)
			}
		}
		trusted, _, err := Trusted(data, password)
		if slices.Contains(trusted, nil) || err != nil && trusted != nil {
			t.Errorf("incomplete list of trusted certificates: %v, %v", trusted, err)
		}
	})
}

// The data after each certificate is what openssl x509 writes with these options.
func TestRejectedCertificateIsNotTrusted(t *testing.T) {
	root := ca.New(t, "authority")
	for options, c := range map[string]struct {
		uses    string
		trusted int
	}{
		"-addreject anyExtendedKeyUsage":             {"3008a0060604551d2500", 0},
		"-addreject clientAuth":                      {"300ca00a06082b06010505070302", 0},
		"-addreject emailProtection":                 {"300ca00a06082b06010505070304", 1},
		"-addtrust emailProtection":                  {"300c300a06082b06010505070304", 0},
		"-addtrust serverAuth -addreject clientAuth": {"3018300a06082b06010505070301a00a06082b06010505070302", 1},
	} {
		uses, _ := hex.DecodeString(c.uses)
		trusted, skipped, err := Trusted(pem.EncodeToMemory(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: slices.Concat(root.Cert.Raw, uses)}), "")
		if err != nil || len(trusted) != c.trusted {
			t.Errorf("%s: %d certificates are trusted: %v, %v", options, len(trusted), skipped, err)
		}
	}
}
