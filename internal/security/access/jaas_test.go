package access

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func plain(password string) (string, error) { return password, nil }

var onDisk = Reading{Dir: "testdata/jaas", Expand: func(s string) (string, error) { return s, nil }, Read: os.ReadFile, Decrypt: func(_, v string) (string, error) { return v, nil },
	Trust: func(*tls.Config) error { return nil }}

func realms(t *testing.T, text string) map[string]*Realm {
	t.Helper()
	all, err := ParseRealms([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	m := map[string]*Realm{}
	for i := range all {
		m[all[i].Name] = &all[i]
	}
	return m
}

// TestModules compares the login results with ActiveMQ's results for the same files.
func TestModules(t *testing.T) {
	config, err := os.ReadFile("testdata/jaas/login.config")
	if err != nil {
		t.Fatal(err)
	}
	answers, err := os.ReadFile("testdata/jaas/answers.txt")
	if err != nil {
		t.Fatal(err)
	}
	all := realms(t, string(config))
	chains := map[string]Modules{}
	for name, r := range all {
		if chains[name], _, err = r.Build(onDisk); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	for line := range strings.Lines(string(answers)) {
		asked, want, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "|")
		if line[0] == '#' || !ok {
			continue
		}
		part := strings.SplitN(asked, ",", 3)
		got := "refused"
		if id := chains[part[0]].Login(&Attempt{User: part[1], Password: part[2]}); id != nil {
			groups := slices.Sorted(slices.Values(id.Groups))
			got = strings.Join(groups, " ")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", asked, got, want)
		}
	}
	if id := chains["one"].Find("bob"); id == nil || !slices.Equal(id.Groups, []string{"users", "users2"}) {
		t.Errorf("bob is %v", id)
	}
	if id := chains["one"].Find("ghost"); id != nil {
		t.Errorf("found an unknown user: %v", id)
	}
}

func TestRemarks(t *testing.T) {
	_, remarks, err := NewFiles("u", []byte("ann=1 \nbob=2\nbob=3\neve=\n"), "g", []byte("x=ann\nadmins=ann, bob\nx=bob\n"), plain)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range remarks {
		got = append(got, r.File+" "+r.Text)
	}
	want := []string{
		`u the trailing space is part of the password of user "ann"`,
		`u user "bob" is defined twice: the last line takes effect`,
		`u the password is empty, so anyone can log in as user "eve"`,
		`g group "x" is defined again on line 3, which overrides this line`,
		`g user "bob" is not in group "admins": a space next to the user name counts as part of that name, as in ActiveMQ`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	locked := func(string) (string, error) { return "", errors.New("encrypted") }
	if _, _, err := NewFiles("u", []byte("a=ENC(x)"), "g", nil, locked); err == nil || !strings.Contains(err.Error(), `u:1: user "a": encrypted`) {
		t.Errorf("an encrypted password: %v", err)
	}
}

func TestParseRealms(t *testing.T) {
	all := realms(t, "\ufeff// c\r\n/* c\n*/ a { x.Y Required k='v w' l=\"a\\\"b\\tc\"; z optional; } ; \"b c\"{};")
	a := all["a"]
	if a == nil || a.Line != 3 || len(a.Modules) != 2 || a.Modules[0].Flag != Required || a.Modules[1].Class != "z" || all["b c"] == nil {
		t.Fatalf("got %+v", all)
	}
	if v, _ := a.Modules[0].Option("l"); v != "a\"b\tc" {
		t.Errorf("got %q", v)
	}
	for text, want := range map[string]string{
		"a { x required; }":                      "line 1: unexpected end of file: expected ;",
		"a { x\nrequired };":                     `line 2: unexpected "}": expected an option, or ;`,
		"a { x must; };":                         "expected required, requisite, sufficient or optional",
		"a { x required k v; };":                 `"v": expected =`,
		"a { x required k=; };":                  "expected the value of k",
		"a { x required k=\"v\n\"; };":           "not closed before the end of the line",
		"a {}; \n a {};":                         `line 2: entry "a" is already defined on line 1`,
		"# a\na {};":                             `line 1: unexpected "#": expected the name of an entry`,
		"// \xfc\na { x required k=\"\xfc\"; };": "line 2: a character is not valid",
		"a {\nx required k=\xfc; };":             "line 2: a character is not valid",
		"a\x00 \x00{\x00}\x00;\x00":              "line 1: a character is not valid",
		"/* a":                                   "unterminated comment",
		"a { x required; };;":                    `";": expected the name of an entry`,
		"a { x required k=\"v; };":               "is not closed",
	} {
		if _, err := ParseRealms([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestFileInWrongEncodingIsNamed(t *testing.T) {
	plain := func(s string) (string, error) { return s, nil }
	good, bad := []byte("ann=a"), []byte("\nann=\xfc")
	for want, files := range map[string][2][]byte{"users: line 2: ": {bad, good}, "groups: line 2: ": {good, bad}} {
		_, _, ofPasswords := NewFiles("users", files[0], "groups", files[1], plain)
		_, _, ofCertificates := NewCertificates("users", files[0], "groups", files[1], plain)
		for _, err := range []error{ofPasswords, ofCertificates} {
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}

func TestBuildRefuses(t *testing.T) {
	const files = " required org.apache.activemq.jaas.properties.user=users.properties org.apache.activemq.jaas.properties.group=groups.properties"
	for text, want := range map[string]string{
		"a {};": "no user could log in",
		"a { com.sun.security.auth.module.Krb5LoginModule required; };":    "Krb5LoginModule is not supported",
		"a { " + filesModule + " required; };":                             "the module has no org.apache.activemq.jaas.properties.user",
		"a { " + filesModule + files + " grops=x; };":                      "unknown option grops",
		"a { " + filesModule + files + " baseDir=nowhere; };":              "no such file",
		"a { " + guestModule + " sufficient credentialInvalidate=true; };": "unknown option credentialInvalidate",
	} {
		if _, _, err := realms(t, text)["a"].Build(onDisk); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	abs, err := filepath.Abs("testdata/jaas/users.properties")
	if err != nil {
		t.Fatal(err)
	}
	r := realms(t, "a { "+filesModule+" required debug=true reload=true "+usersOption+"=\""+abs+"\" "+groupsOption+"=\"/groups.properties\"; };")["a"]
	if _, _, err := r.Build(onDisk); err != nil {
		t.Errorf("absolute paths: %v", err)
	}
}

// FuzzParseRealms checks that parsed entries survive a round trip through their quoted form.
func FuzzParseRealms(f *testing.F) {
	f.Add([]byte("a { x required k='v'; };"))
	f.Add([]byte("/* */ \"b\" { x.Y sufficient a=b c=\"d\\\\e\"; z optional; };// x"))
	f.Fuzz(func(t *testing.T, data []byte) {
		all, err := ParseRealms(data)
		if err != nil {
			return
		}
		quote := func(s string) string {
			return `"` + strings.NewReplacer("\\", `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "\x00", `\000`).Replace(s) + `"`
		}
		var b strings.Builder
		for _, r := range all {
			b.WriteString(quote(r.Name) + "{")
			for _, m := range r.Modules {
				b.WriteString(quote(m.Class) + " " + string(m.Flag))
				for _, o := range m.Options {
					b.WriteString(" " + quote(o.Name) + "=" + quote(o.Value))
				}
				b.WriteString(";")
			}
			b.WriteString("};")
		}
		again, err := ParseRealms([]byte(b.String()))
		if err != nil || len(again) != len(all) {
			t.Fatalf("%s: %v, %d entries of %d", b.String(), err, len(again), len(all))
		}
		for i, r := range all {
			for k, m := range r.Modules {
				for j, o := range m.Options {
					if got := again[i].Modules[k].Options[j]; got.Name != o.Name || got.Value != o.Value {
						t.Fatalf("%+v comes back as %+v", o, got)
					}
				}
			}
		}
	})
}
