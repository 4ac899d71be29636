package node

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/forward"
)

// edit replaces text in the node's configuration file.
func (m *edgeMember) edit(old, next string) {
	m.t.Helper()
	text, err := os.ReadFile(m.sources.File)
	if err != nil || !bytes.Contains(text, []byte(old)) {
		m.t.Fatalf("the file lacks %q: %v", old, err)
	}
	if err := os.WriteFile(m.sources.File, bytes.ReplaceAll(text, []byte(old), []byte(next)), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// restartWithLogins restarts a node whose plugins are to be enabled or disabled.
func (m *edgeMember) restartWithLogins(on bool) {
	m.t.Helper()
	m.crash()
	for plain, hidden := range map[string]string{"<plugins>": "<!--plugins>", "</plugins>": "</plugins-->"} {
		if on {
			m.edit(hidden, plain)
		} else {
			m.edit(plain, hidden)
		}
	}
	m.start()
}

func (m *edgeMember) awaitRequired(want string) {
	m.t.Helper()
	m.await("the cluster requires "+want, func(st console.Status) bool { return st.Requires.String() == want })
}

// awaitUnprotected waits until the node follows the given master without serving clients.
func (m *edgeMember) awaitUnprotected(master func(string) bool) {
	m.t.Helper()
	st := m.await("it reports the missing logins", func(st console.Status) bool {
		return master(st.Master) && strings.Contains(st.Reason, "lacks the logins")
	})
	if st.Ready || !st.Fault || m.acceptsTCP() {
		m.t.Fatalf("a node without logins is ready or has an open port: %+v", st)
	}
}

func (m *edgeMember) lift(method, query string) error {
	return m.admin.Ask(m.t.Context(), method, "/api/v1/cluster/lift"+query, nil, nil)
}

func isElected(master string) bool { return master != "" }

func TestNodeWithoutLoginsServesNoClients(t *testing.T) {
	for _, clients := range []string{config.ClientsMaster, config.ClientsAll} {
		t.Run(clients, func(t *testing.T) {
			all := startEdges(t, nil, clients, clients, clients)
			good, careless := all[0], all[1]
			careless.awaitRequired("logins")
			careless.restartWithLogins(false)
			careless.awaitUnprotected(isElected)
			eventually(t, "the master knows what the node lacks", func() bool {
				return strings.Contains(memberNamed(good.Status(), careless.name).Unfit, "lacks the logins")
			})
			if err := good.Transfer(t.Context(), careless.name); err == nil || !strings.Contains(err.Error(), "quorate cluster lift logins") {
				t.Errorf("a transfer to the node: %v", err)
			}
			ofConsole := forward.WithCaller(new(http.Request).WithContext(t.Context()), forward.Caller{Port: "http"})
			if _, err := careless.model.Reach(ofConsole.Context(), forward.Master); err == nil || !strings.Contains(err.Error(), "lacks the logins") {
				t.Errorf("the node forwards a request of its console: %v", err)
			}

			// The node wins an election, and returns leadership.
			term, id := good.replica.Status().Term, careless.replica.Status().ID
			eventually(t, "the node takes over", func() bool { return good.replica.Transfer(t.Context(), id) == nil })
			careless.await("another node is master", func(st console.Status) bool {
				return st.Term >= term+2 && st.Master != "" && st.Master != careless.name
			})
			if strings.Contains(afterLastStart(careless.logged()), "Clients are accepted") {
				t.Error("the node has served as master")
			}

			// No node has logins, so one leads without serving.
			all[2].restartWithLogins(false)
			good.restartWithLogins(false)
			for _, m := range all {
				m.awaitUnprotected(isElected)
			}
			slave := good
			if slave.Status().Master == slave.name {
				slave = careless
			}
			if err := slave.lift(http.MethodPost, ""); err != nil {
				t.Fatal(err)
			}
			byRole(all)[0].awaitRequired("nothing")

			// A rolling restart brings the requirement back, and excludes no node on its way.
			for _, m := range all {
				for _, other := range all {
					st := other.await("all nodes follow a master", func(st console.Status) bool {
						return isElected(st.Master) && !slices.ContainsFunc(st.Members, console.Member.Missing)
					})
					if len(st.Requires) > 0 {
						t.Fatalf("the cluster requires %s before the last restart", st.Requires)
					}
				}
				m.restartWithLogins(true)
			}
			good.awaitRequired("logins")
		})
	}
}

func memberNamed(st console.Status, name string) console.Member {
	for _, m := range st.Members {
		if m.MemberName == name {
			return m
		}
	}
	return console.Member{}
}

func afterLastStart(log string) string {
	return log[strings.LastIndex(log, "Virtual destinations are configured"):]
}

func TestReloadKeepsRequiredProtections(t *testing.T) {
	const permissions = `<authorizationPlugin><map><authorizationMap><authorizationEntries>
		<authorizationEntry queue=">" read="users" write="users" admin="users"/></authorizationEntries></authorizationMap></map></authorizationPlugin>`
	all := startEdges(t, nil, config.ClientsMaster, config.ClientsMaster, config.ClientsMaster)
	for _, m := range all {
		m.edit("</plugins>", permissions+"</plugins>")
		if _, err := m.ReloadConfig(); err != nil {
			t.Fatal(err)
		}
	}
	m := all[1]
	for _, c := range []struct{ kind, old, next, remains string }{
		{"permissions", permissions, "", "logins"},
		{"logins", "<simpleAuthenticationPlugin>", `<simpleAuthenticationPlugin anonymousAccessAllowed="true">`, "nothing"},
	} {
		m.await("the cluster requires "+c.kind, func(st console.Status) bool { return strings.Contains(st.Requires.String(), c.kind) })
		m.edit(c.old, c.next)
		if _, err := m.ReloadConfig(); err == nil || !strings.Contains(err.Error(), "quorate cluster lift "+c.kind) {
			t.Fatalf("a reload without %s: %v", c.kind, err)
		}
		if err := m.lift(http.MethodPost, "?only="+c.kind); err != nil {
			t.Fatal(err)
		}
		m.awaitRequired(c.remains)
		if _, err := m.ReloadConfig(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLiftCanBeUndone(t *testing.T) {
	m := startEdges(t, nil, config.ClientsMaster, config.ClientsMaster, config.ClientsMaster)[0]
	m.awaitRequired("logins")
	if err := m.lift(http.MethodPost, "?only=login"); err == nil {
		t.Error("a misspelt name is accepted")
	}
	for _, step := range [][2]string{{http.MethodPost, "nothing"}, {http.MethodDelete, "logins"}} {
		if err := m.lift(step[0], ""); err != nil || m.required().String() != step[1] {
			t.Errorf("after %s, the cluster requires %s, want %s: %v", step[0], m.required(), step[1], err)
		}
	}
}
