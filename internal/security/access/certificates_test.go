package access

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestSubjects compares the formatted subjects with Java's output.
func TestSubjects(t *testing.T) {
	answers, err := os.ReadFile("testdata/subjects.txt")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range strings.Lines(string(answers)) {
		encoded, want, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "|")
		if line[0] == '#' || !ok {
			continue
		}
		raw, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			t.Fatal(err)
		}
		got, err := subjectOf(&x509.Certificate{RawSubject: raw})
		if want = strings.ReplaceAll(want, `\n`, "\n"); err != nil || got != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
		n++
	}
	if n == 0 {
		t.Error("testdata/subjects.txt has no cases")
	}
}

func FuzzSubject(f *testing.F) {
	name, err := asn1.Marshal(pkix.Name{CommonName: `a "b", c`, Organization: []string{" x"}}.ToRDNSequence())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(name)
	f.Fuzz(func(t *testing.T, raw []byte) {
		if text, err := subjectOf(&x509.Certificate{RawSubject: raw}); err != nil && text != "" {
			t.Errorf("%q and %v", text, err)
		}
	})
}

// connWithSubject returns the TLS state of a client whose certificate has the given subject.
func connWithSubject(t *testing.T, name pkix.Name) *tls.ConnectionState {
	t.Helper()
	raw, err := asn1.Marshal(name.ToRDNSequence())
	if err != nil {
		t.Fatal(err)
	}
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{RawSubject: raw}}}
}

const certificateModules = `
certificates { org.apache.activemq.jaas.TextFileCertificateLoginModule required
	org.apache.activemq.jaas.textfiledn.user="subjects.properties" org.apache.activemq.jaas.textfiledn.group="members.properties"; };
strangers { org.apache.activemq.jaas.TextFileCertificateLoginModule sufficient
	org.apache.activemq.jaas.textfiledn.user="subjects.properties" org.apache.activemq.jaas.textfiledn.group="members.properties";
	org.apache.activemq.jaas.GuestLoginModule sufficient org.apache.activemq.jaas.guest.user="stranger"; };
passwords { org.apache.activemq.jaas.PropertiesLoginModule sufficient
	org.apache.activemq.jaas.properties.user="people.properties" org.apache.activemq.jaas.properties.group="members.properties"; };`

var certificateFiles = map[string]string{
	"subjects.properties": "ann=CN=ann, O=Example\nteam=/CN=team-[0-9]+, .*/\nbroken=/CN=(/\ntight=CN=tight,O=x\n",
	"people.properties":   "bob=b\nann=a\n",
	"members.properties":  "admins=ann\nteams=team\nusers=bob\n",
}

// build makes the modules of login.config from files in memory.
func build(t *testing.T, files map[string]string) (map[string]Modules, []Remark) {
	t.Helper()
	from := onDisk
	from.Dir = ""
	from.Read = func(path string) ([]byte, error) {
		text, ok := files[path]
		if !ok {
			return nil, os.ErrNotExist
		}
		return []byte(text), nil
	}
	all := map[string]Modules{}
	var remarks []Remark
	for name, r := range realms(t, certificateModules) {
		m, more, err := r.Build(from)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if all[name] = m; name == "certificates" {
			remarks = more
		}
	}
	return all, remarks
}

// The certificate alone determines the user. The name and password that the client sends are
// ignored.
func TestCertificates(t *testing.T) {
	m, remarks := build(t, certificateFiles)
	certified := Certified{m["certificates"]}
	dual := Dual{Plain: m["passwords"], Secure: certified}
	ann, team := connWithSubject(t, pkix.Name{CommonName: "ann", Organization: []string{"Example"}}), connWithSubject(t, pkix.Name{CommonName: "team-7", Organization: []string{"x"}})
	eve, tight := connWithSubject(t, pkix.Name{CommonName: "eve"}), connWithSubject(t, pkix.Name{CommonName: "tight", Organization: []string{"x"}})
	for _, c := range []struct {
		name  string
		login Login
		a     Attempt
		want  string // user, and groups
	}{
		{"known subject", certified, Attempt{TLS: ann}, "ann admins"},
		{"known subject, other user name", certified, Attempt{TLS: ann, User: "team", Password: "x"}, "ann admins"},
		{"regular expression", certified, Attempt{TLS: team}, "team teams"},
		{"unknown subject", certified, Attempt{TLS: eve, User: "ann"}, "User name [ann] or password is invalid. No user for client certificate: CN=eve"},
		{"subject without a space", certified, Attempt{TLS: tight}, "User name [null] or password is invalid. No user for client certificate: CN=tight, O=x"},
		{"none", certified, Attempt{TLS: new(tls.ConnectionState), User: "ann"}, noCertificate},
		{"no TLS", certified, Attempt{User: "bob", Password: "b"}, noCertificate},
		{"a guest", Certified{m["strangers"]}, Attempt{TLS: eve, User: "ann"}, "stranger guests"},
		{"guest without a certificate", Certified{m["strangers"]}, Attempt{}, noCertificate},
		{"dual, certificate", dual, Attempt{TLS: ann, User: "bob", Password: "b"}, "ann admins"},
		{"dual, password", dual, Attempt{User: "bob", Password: "b"}, "bob users"},
		{"dual, password over TLS", dual, Attempt{TLS: new(tls.ConnectionState), User: "bob", Password: "b"}, noCertificate},
		{"certificate module in a password chain", m["certificates"], Attempt{TLS: ann, User: "ann"}, "User name [ann] or password is invalid."},
	} {
		id, err := (&Guard{Login: c.login}).Enter(c.a)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			got = strings.Join(append([]string{id.User}, id.Groups...), " ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	var texts []string
	for _, r := range remarks {
		texts = append(texts, r.Text)
	}
	if text := strings.Join(texts, "\n"); len(texts) != 2 || !strings.Contains(text, `user "broken" cannot log in`) || !strings.Contains(text, `user "tight" cannot log in`) {
		t.Errorf("the remarks are %s", text)
	}
}

// After a reload, a certificate login gets the user's new groups, provided that the certificate
// still maps to the same user.
func TestCertificatesAfterReload(t *testing.T) {
	ann := connWithSubject(t, pkix.Name{CommonName: "ann", Organization: []string{"Example"}})
	before, _ := build(t, certificateFiles)
	id := Certified{before["certificates"]}.Login(&Attempt{TLS: ann})
	if id == nil || !id.Proven() {
		t.Fatalf("ann is %+v", id)
	}
	for _, c := range []struct{ file, text, want string }{
		{"members.properties", "users=ann\n", "users"},
		{"subjects.properties", "anna=CN=ann, O=Example\n", "gone"},
		{"subjects.properties", "ann=CN=ann, O=Other\n", "gone"},
	} {
		files := map[string]string{c.file: c.text}
		for name, text := range certificateFiles {
			if name != c.file {
				files[name] = text
			}
		}
		now, _ := build(t, files)
		for _, l := range []Login{Certified{now["certificates"]}, Dual{Plain: now["passwords"], Secure: Certified{now["certificates"]}}} {
			got := "gone"
			if id := l.Again(id); id != nil {
				got = strings.Join(id.Groups, " ")
			}
			if got != c.want {
				t.Errorf("%s has %q: got %s, want %s", c.file, c.text, got, c.want)
			}
		}
		if l := now["certificates"]; l.Again(id) != nil {
			t.Error("a password chain revalidated a certificate login")
		}
	}
}

// A regular expression that only Java supports is an error, because it may be meant to match a
// user.
func TestJavaOnlyExpressions(t *testing.T) {
	for _, expression := range []string{`CN=(?=a).*`, `CN=a++`, `CN=(a)\\1`, `CN=\\p{Alpha}`, `CN=[a-z&&b-y]+`, `CN=[\\]a&&[^x]]*`} {
		if _, _, err := NewCertificates("u", []byte("a=/"+expression+"/"), "g", nil, plain); err == nil || !strings.Contains(err.Error(), `u:1: user "a"`) {
			t.Errorf("%s: got %v", expression, err)
		}
	}
	c, _, err := NewCertificates("u", []byte("a=/CN=(b|c)/\n"), "g", nil, plain)
	if err != nil {
		t.Fatal(err)
	}
	var in []string
	for _, subject := range []string{"CN=b", "CN=c", "CN=bc", "CN=b, O=x", "XCN=b"} {
		if c.userOf(subject).verdict == passed {
			in = append(in, subject)
		}
	}
	if !slices.Equal(in, []string{"CN=b", "CN=c"}) {
		t.Errorf("it matches %q", in)
	}
}

func TestCertificateWithANameInEachModule(t *testing.T) {
	module := func(flag Flag, subjects, groups string) Module {
		c, _, err := NewCertificates("u", []byte(subjects), "g", []byte(groups), plain)
		if err != nil {
			t.Fatal(err)
		}
		return Module{Flag: flag, Check: c}
	}
	guard := func(employees string) *Guard {
		return &Guard{Login: Certified{Modules{module(Required, "ann=CN=ann", ""), module(Optional, "ann=CN=boss\nemployee="+employees, "admins=ann\nstaff=employee")}}}
	}
	g := guard("/CN=a.*/")
	id := g.Login.Login(&Attempt{TLS: connWithSubject(t, pkix.Name{CommonName: "ann"})})
	if resumed := g.Resume(id.Record()); resumed == nil || !slices.Equal(resumed.Groups, []string{"staff"}) {
		t.Errorf("the resumed user is %+v, want one in the group staff", resumed)
	}
	if g.Login.Again(id) == nil || guard("/CN=b.*/").Login.Again(id) != nil {
		t.Error("the login must end exactly if a module no longer has its subject")
	}
}

func TestExpressionMatchesAsInJava(t *testing.T) {
	for expression, want := range map[string]verdict{`CN=a)|(b`: refused, `CN=[a]&&[b]`: passed, `CN=\\[?a&&b`: passed, `CN=[a&\\&b]+`: passed} {
		c, _, err := NewCertificates("u", []byte("a=/"+expression+"/"), "g", nil, plain)
		if err != nil || c.userOf("CN=a&&b").verdict != want {
			t.Errorf("%s: error %v, want the verdict %v", expression, err, want)
		}
	}
}

// Java matches none of these pairs.
func TestExpressionAdmitsNoOtherSubject(t *testing.T) {
	for expression, name := range map[string]string{
		`[^[0-9][A-Z]]*`: "aB", `(?U)\\W`: "é", `[^\\v]`: "\n", `\\101`: "A", `[^\\0101]`: "A", `(?i)kim`: "\u212aim", `(?i)sam`: "\u017fam",
	} {
		c, _, err := NewCertificates("u", []byte("a=/CN="+expression+"/"), "g", nil, plain)
		if err == nil && c.userOf("CN="+name).verdict == passed {
			t.Errorf("%s admits %+q", expression, name)
		}
	}
	for _, expression := range []string{`[a][\\[\\040][^\\]]`, `(?U)\\w b`, `[[:alpha:] ]+`, `(?i)A B|\\\\v`} {
		c, _, err := NewCertificates("u", []byte("a=/CN="+expression+"/"), "g", nil, plain)
		if err != nil || c.userOf("CN=a b").verdict != passed {
			t.Errorf("%s does not admit its subject: %v", expression, err)
		}
	}
}
