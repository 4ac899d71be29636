// Package foreign locates the test programs in test/clients that use third-party client libraries.
package foreign

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

type client struct{ name, library, interpreter, program string }

// Clients returns the command line of each installed STOMP client, keyed by library name. It logs
// the clients that are not installed.
func Clients(t testing.TB) map[string][]string {
	t.Helper()
	return installed(t, []client{
		{"stomp.py", "/usr/lib/python3/dist-packages/stomp", "/usr/bin/python3", "stomp_py.py"},
		{"Net::Stomp", "/usr/share/perl5/Net/Stomp.pm", "perl", "net_stomp.pl"},
		{"stompit", "node/node_modules/stompit", "node", "node/stompit.js"},
		{"stompjs", "node/node_modules/@stomp/stompjs", "node", "node/stompjs.js"},
	})
}

// AMQP is like Clients for AMQP clients.
func AMQP(t testing.TB) map[string][]string {
	t.Helper()
	return installed(t, []client{
		{"qpid-proton", "/usr/lib/python3/dist-packages/proton", "/usr/bin/python3", "proton_py.py"},
		{"rhea", "node/node_modules/rhea", "node", "node/rhea.js"},
	})
}

func installed(t testing.TB, clients []client) map[string][]string {
	t.Helper()
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(root, "test", "clients")
	all := map[string][]string{}
	for _, c := range clients {
		if !filepath.IsAbs(c.library) {
			c.library = filepath.Join(dir, c.library)
		}
		if _, err := os.Stat(c.library); err != nil {
			t.Logf("skipping %s because it is not installed: run make deps", c.name)
			continue
		}
		all[c.name] = []string{c.interpreter, filepath.Join(dir, c.program)}
	}
	return all
}
