package node

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/testkit/ca"
)

const (
	haproxy        = "/usr/sbin/haproxy"
	haproxyAddress = "127.0.0.2" // source address of HAProxy; clients use 127.0.0.1
)

// behindHAProxy starts HAProxy in front of every port of a node, and replaces the node's addresses
// with HAProxy's. It returns when HAProxy's health check of the console has succeeded.
func behindHAProxy(n *tokenNode, send string) {
	t := n.t
	conf := "global\n maxconn 100\n nbthread 1\ndefaults\n mode tcp\n timeout connect 2m\n timeout client 2m\n timeout server 2m\n source " + haproxyAddress + "\n"
	cmd := exec.Command(haproxy, "-db", "-f", filepath.Join(n.dir, "haproxy.cfg"))
	listen := func(name string) string { // HAProxy inherits the socket, so no other process can take the port
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		socket, err := l.File()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { socket.Close() })
		conf += fmt.Sprintf("listen %s\n bind fd@%d\n", name, 3+len(cmd.ExtraFiles))
		cmd.ExtraFiles = append(cmd.ExtraFiles, socket)
		return l.Addr().String()
	}
	for name, server := range maps.Clone(n.addrs) {
		n.addrs[name] = listen(name)
		conf += fmt.Sprintf(" option httpchk GET /leaderz\n server node %s %s", server, send)
		if name == "console" {
			conf += " check inter 100ms rise 1 fall 1000" // a slow first check marks the server as down
		}
		conf += "\n"
	}
	stats := listen("stats")
	conf += " mode http\n stats uri /\n"
	ca.File(t, n.dir, "haproxy.cfg", []byte(conf))
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	eventually(t, "the health check succeeds", func() bool {
		resp, err := (&http.Client{Timeout: loginTimeout}).Get("http://" + stats + "/;csv")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(body), "L7OK")
	})
}

// Behind HAProxy, every transport and the console see the address of the client.
func TestHAProxy(t *testing.T) { directAndThroughEdge(t, testHAProxy) }

func testHAProxy(t *testing.T, clients string) {
	if _, err := os.Stat(haproxy); err != nil {
		t.Skipf("%v (make deps installs it)", err)
	}
	for _, send := range []string{"send-proxy", "send-proxy-v2 proxy-v2-options crc32c"} {
		t.Run(send, func(t *testing.T) {
			n := startTokenNode(t, "?proxyProtocolFrom="+haproxyAddress, "QUORATE_CONSOLE_PROXY_PROTOCOL_FROM="+haproxyAddress+"/32", clients)
			if _, err := n.dial("stomp://"+n.addrs["auto"], "bob", "b"); err != nil {
				t.Errorf("a direct connection: %v", err)
			}
			behindHAProxy(n, send)
			for name, login := range n.logins("bob", "b") {
				if err := login(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			if _, err := n.dial("tcp://"+n.addrs["tcp"], "bob", "wrong"); err == nil {
				t.Error("a wrong password is accepted")
			}
			status, connections := n.request("GET", "/api/v1/connections", n.token(time.Now().Add(time.Hour), 0, "monitors"))
			if status != http.StatusOK || !strings.Contains(connections, "127.0.0.1:") {
				t.Errorf("the list of connections: %d %s", status, connections)
			}
			eventually(t, "the login is audited", func() bool { return strings.Contains(n.file("audit.log"), `"on":"console"`) })
			if shown := connections + n.file("audit.log"); strings.Contains(shown, haproxyAddress) || !strings.Contains(shown, "login refused") {
				t.Errorf("want only the addresses of clients:\n%s", shown)
			}
		})
	}
}

// An invalid proxyProtocolFrom list prevents startup, because falling back to the default would
// lock out the load balancer.
func TestInvalidProxyNetworks(t *testing.T) {
	for _, value := range []string{"true", "", "10.0.0.0/33", "10.0.0.1,balancer"} {
		file := ca.File(t, t.TempDir(), "activemq.xml", []byte(`<broker><transportConnectors><transportConnector uri="tcp://127.0.0.1:0?proxyProtocolFrom=`+value+`"/></transportConnectors></broker>`))
		_, report, err := config.Load(config.Sources{File: file})
		if err == nil || !slices.ContainsFunc(report.Findings, func(f config.Finding) bool {
			return f.Verdict == config.Refused && strings.Contains(f.Reason, "load balancers")
		}) {
			t.Errorf("proxyProtocolFrom=%s: got %v", value, err)
		}
	}
}
