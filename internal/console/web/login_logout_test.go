package web_test

import (
	"slices"
	"strings"
	"testing"
)

func TestLogout(t *testing.T) {
	const placeholder = "quorate-logged-out:quorate-logged-out"
	s := open(t, true)
	foreign := map[string]string{"Sec-Fetch-Site": "cross-site"}
	for _, step := range []struct {
		request
		status int
		body   string
	}{
		{request{path: "/api/v1/me", user: "monitor"}, 200, "monitor"},
		{request{method: "POST", path: "/admin/logout", user: "monitor", header: foreign}, 403, "cross-site"},
		{request{method: "POST", path: "/admin/logout"}, 401, ""},
		{request{method: "POST", path: "/admin/logout", user: "monitor"}, 204, ""},
		{request{path: "/admin/logout/check", user: "monitor"}, 200, `"password"`},
		{request{method: "POST", path: "/admin/logout/replace", user: "monitor"}, 401, ""},
		{request{method: "POST", path: "/admin/logout/replace", user: placeholder, header: foreign}, 403, "cross-site"},
		{request{method: "POST", path: "/admin/logout/replace", user: placeholder}, 204, ""},
		{request{path: "/admin/logout/check", user: placeholder}, 200, `"none"`},
		{request{path: "/admin/logout/check", header: map[string]string{"Authorization": "Bearer from.a.proxy"}}, 200, `"token"`},
		{request{path: "/api/v1/me", user: placeholder}, 401, "authentication required"},
		{request{path: "/api/v1/me", user: "monitor"}, 200, "monitor"},
	} {
		if status, body := s.do(step.request); status != step.status || !strings.Contains(body, step.body) {
			t.Errorf("%+v: got %d %s", step, status, body)
		}
	}
	var records []string
	for _, c := range s.Changes() {
		records = append(records, c.User+" "+c.Do)
	}
	if want := []string{"monitor login", "monitor logout", "monitor login"}; !slices.Equal(records, want) {
		t.Errorf("the audit log has %q, want %q", records, want)
	}
}
