package webaccess

import (
	"fmt"
	"strings"
	"testing"
)

func TestAddresses(t *testing.T) {
	for _, c := range []struct{ pattern, in, out string }{
		{"127.0.0.1", "127.0.0.1:80 [::ffff:127.0.0.1]:80", "127.0.0.2 ::1"},
		{"::1", "[::1]:80 0:0:0:0:0:0:0:1", "127.0.0.1"},
		{"localhost", "127.0.0.1 ::1", "127.0.0.2"},
		{"10.0.0.0/8", "10.255.0.1", "11.0.0.0 ::1"},
		{"192.168.15.3/255.255.255.0", "192.168.15.200", "192.168.16.3"},
		{"fe80::/10", "[fe80::1%eth0]:80", "::1 10.0.0.1"},
		{"10.0.0.5-10.0.1.5", "10.0.0.5 10.0.0.255 10.0.1.5", "10.0.0.4 10.0.1.6 ::1"},
		{"10.0.1-2.0-9", "10.0.2.9", "10.0.3.0 10.0.1.10 ::1"},
	} {
		set, err := ParseAddresses(c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		for want, list := range map[bool]string{true: c.in, false: c.out + " nonsense"} {
			for client := range strings.FieldsSeq(list) {
				if got := set(ParseClient(client)); got != want {
					t.Errorf("%s contains %s: %v", c.pattern, client, got)
				}
			}
		}
	}
	for _, wrong := range []string{"example.org", "10.0.0.0/33", "10.0.0.0/255.0.255.0", "10.0.0.9-10.0.0.1", "http@10.0.0.1", "10.0.0.256", "10.0.0"} {
		if _, err := ParseAddresses(wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

func TestMostSpecificConstraintDecides(t *testing.T) {
	only := func(path PathSpec, roles ...string) Constraint {
		return Constraint{Paths: []PathSpec{path}, Authenticate: true, Roles: roles}
	}
	writes, others := only("/api/*", "writer"), only("/api/*", "reader")
	writes.Method, others.Omitted = "POST", []string{"POST"}
	p := Policy{Constraints: []Constraints{{
		only("/", "default"), only("*.action", "suffix"), writes, others, only("/api/jolokia/*", "long"), only("/api/jolokia/version", "exact"),
		only("/closed/*"), {Paths: []PathSpec{"/open/*"}}, only("/any/*", "**"), only("/known/*", "*"),
	}}}
	for request, want := range map[string]string{
		"GET /x": "[default]", "GET /admin/purge.action": "[suffix]", "GET /api/x.action": "[reader]", "POST /api/message": "[writer]", "GET /apiary": "[default]",
		"GET /api/jolokia": "[long]", "GET /api/jolokia/version": "[exact]", "GET /closed/x": "forbidden", "GET /open": "open", "GET /any/x": "[]",
		"GET /known/x": "[* default suffix writer reader long exact]",
	} {
		method, path, _ := strings.Cut(request, " ")
		need := p.Require(method, path)
		got := fmt.Sprint(need.MissingRoles([]string{"stranger"}))
		if need.Forbidden {
			got = "forbidden"
		} else if need.Open {
			got = "open"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

// TestUnknownKeys checks that a rule for some queues denies an unknown queue and does not allow it.
func TestUnknownKeys(t *testing.T) {
	rules := func(pattern string) []MBeanRule {
		name, err := ParseMBean("org.apache.activemq:" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		return []MBeanRule{{Name: name, Exec: []string{"pur*"}}}
	}
	for name, c := range map[string]struct {
		policy *Jolokia
		want   bool
	}{
		"no policy":          {nil, true},
		"no commands":        {&Jolokia{Commands: []string{}}, false},
		"allowed for all":    {&Jolokia{Commands: []string{}, Allow: rules("destinationName=*,*")}, true},
		"allowed for one":    {&Jolokia{Commands: []string{}, Allow: rules("destinationName=a,*")}, false},
		"denied for one":     {&Jolokia{Deny: rules("destinationName=a,*")}, false},
		"denied for topics":  {&Jolokia{Deny: rules("destinationType=Topic,*")}, true},
		"denied and allowed": {&Jolokia{Commands: []string{}, Allow: rules("*"), Deny: rules("*")}, false},
	} {
		if got := c.policy.AllowsOnBroker("exec", "destinationType=Queue,destinationName=", "purge"); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func FuzzPatterns(f *testing.F) {
	for _, seed := range []string{"10.0.0.0/8", "::1-::9", "1.2-3,5.-9.", `d:a="x,y",*`, "/a/*"} {
		f.Add(seed, "10.0.0.1:80")
	}
	f.Fuzz(func(t *testing.T, pattern, client string) {
		for _, parse := range []func(string) (Addresses, error){ParseAddresses, ParseOctets} {
			if set, err := parse(pattern); err == nil && set(ParseClient(client)) && !ParseClient(client).IsValid() {
				t.Errorf("%q contains %q, which is no address", pattern, client)
			}
		}
		if name, err := ParseMBean(pattern); err == nil && !name.matches(&name, true) {
			t.Errorf("%q does not match itself", pattern)
		}
		if path := "/" + client; !PathSpec(pattern).Matches(path) && pattern == "/*" {
			t.Errorf("/* does not match %q", path)
		}
	})
}

// The expected results are those of Java's ObjectName.apply.
func TestGlobMatchesCharacters(t *testing.T) {
	for pattern, want := range map[string]bool{"z?rich.?": true, "z??rich.*": false, "*.?": true, "*.*??": false} {
		if got := Glob(pattern, "zürich.€"); got != want {
			t.Errorf("%s: got %t, want %t", pattern, got, want)
		}
	}
}

// The expectations are those of Jetty 9.4.
func TestEmptyPartOfAnAddressIsNoWildcard(t *testing.T) {
	for pattern, want := range map[string]bool{"127.0.0.2,": false, "127.0.0.2,,3": false, "127...1": false, ".127": true, "127.0.0.": true} {
		if set, err := ParseOctets(pattern); err != nil || set(ParseClient("127.0.0.1")) != want {
			t.Errorf("%s: error %v, want match %t", pattern, err, want)
		}
	}
	for _, wrong := range []string{"10.0.0.", "...", "10..0-1.1", "10.0.0.1:10.0.0.2"} {
		if _, err := ParseAddresses(wrong); err == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

func TestEscapedPathIsInvalid(t *testing.T) {
	for spec, want := range map[PathSpec]bool{"/api/message/a%20b": false, "*.a%20b": false, "/api/message/a b": true, "/api/message/5%": true} {
		if spec.Valid() != want {
			t.Errorf("%s: want valid %t", spec, want)
		}
	}
}
