package config

import (
	"net"
	"slices"
	"strings"
	"testing"
)

func TestHostPort(t *testing.T) {
	for text, want := range map[string]string{
		"h:1": "h:1", "tcp://h:1": "h:1", "stomp://h:3?a=b": "h:3", "tcp://h:1/": "h:1", "h": "h:9", "tcp://0.0.0.0": "0.0.0.0:9",
		" h : 1 ": "h:1", "Node1.Example:1": "node1.example:1", "a_b-c.d.": "a_b-c.d.:9", "10-0-0-1": "10-0-0-1:9", ":7": ":7",
		"[::1]:2": "[::1]:2", "[::1]": "[::1]:9", "2001:DB8::05": "[2001:db8::5]:9", "fe80::1%eth0": "[fe80::1%eth0]:9",
	} {
		if got, err := hostPort(text, "9"); err != nil || got != want {
			t.Errorf("hostPort(%q) = %q, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"": "expected host:port", "tcp://": "expected host:port", "h:99999": "0 to 65535", "h:x": "0 to 65535", "h:": "0 to 65535", "h:-1": "0 to 65535",
		"a b:1": "U+0020", "tcp://h:1:2": "one host and one port", "h:2888:3888": "one host and one port", "2001:db8::5:9": "brackets", "::1:28401": "brackets", "[h]:1": "not an IPv6 address", "[::1]2": "a colon and the port",
		"28401": "a port and no host", "127.0.0.1;28401": "';'", "127.0.0.1.28401": "four numbers", "zk1.2181": "after a colon", "-h:1": "hyphen", "a.b-:1": "hyphen", "127.1": "four numbers", "a..b": "two dots",
		"*:1": "0.0.0.0", "user@h:1": "'@'", "h\u200b:1": "U+200B", "h\u2024x:1": "U+2024", "${h}:1": "'$'", "none": "not a host name",
		"ssl://h:1": "TLS", "stomp+ssl://h:1": "TLS", "HTTPS://h:1": "TLS", "http://h:1": "unsupported protocol",
		strings.Repeat("a", 254): "253",
	} {
		if got, err := hostPort(text, "9"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("hostPort(%q) = %q, %v; want an error with %q", text, got, err, want)
		}
	}
	if got, err := hostPort("h", ""); err == nil {
		t.Errorf("without a default port h is %q", got)
	}
}

// A list of several hosts is never parsed as one host.
func TestHostLists(t *testing.T) {
	want := []string{"n1:9", "n2:9", "n3:9"}
	for _, text := range []string{
		"n1,n2,n3", "n1;n2;n3", "n1 n2 n3", "n1, n2 ;n3,", "n1\n  n2\r\n\tn3", "n1: 9, n2 :9, n3 : 9", "tcp://N1:9,tcp://n2,n3", "n1,\u00a0n2,n3",
	} {
		if got, err := parseHosts(text, "9"); err != nil || !slices.Equal(got, want) {
			t.Errorf("parseHosts(%q) = %q, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", " , ", "n1|n2|n3", "n1/n2/n3", "n1+n2", "n1\uff0cn2", "n1\u3001n2", "n1 and n2", "n1&n2", "(n1,n2)", "n1,N1", "n1,n1:9", "node[1-3]", "n1=a,n2=b", "n1\u200b,n2",
	} {
		if got, err := parseHosts(text, "9"); err == nil {
			t.Errorf("parseHosts(%q) = %q", text, got)
		}
	}
}

func TestCollide(t *testing.T) {
	for pair, want := range map[string]bool{
		"127.0.0.1:7 127.0.0.1:7": true, "127.0.0.1:7 localhost:7": true, "0.0.0.0:7 127.0.0.1:7": true, ":7 10.0.0.1:7": true, "[::]:7 127.0.0.1:7": true,
		"0.0.0.0:7 node1:7": true, "node1:7 node1:7": true,
		"127.0.0.1:7 127.0.0.1:8": false, "127.0.0.1:7 127.0.0.2:7": false, "0.0.0.0:0 0.0.0.0:0": false, "[::1]:7 127.0.0.1:7": false, "[::1]:7 0.0.0.0:7": false, "node1:7 node2:7": false,
	} {
		a, b, _ := strings.Cut(pair, " ")
		if collide(a, b) != want || collide(b, a) != want {
			t.Errorf("%s: want %v", pair, want)
		}
		if want && !strings.Contains(pair, "node") { // check that the operating system agrees
			checkCollision(t, strings.ReplaceAll(strings.ReplaceAll(a, ":7", ":0"), "10.0.0.1", "127.0.0.1"), strings.ReplaceAll(b, "10.0.0.1", "127.0.0.1"))
		}
	}
}

func checkCollision(t *testing.T, a, b string) {
	t.Helper()
	first, err := net.Listen("tcp", a)
	if err != nil {
		t.Skip(err)
	}
	defer first.Close()
	_, port, _ := net.SplitHostPort(first.Addr().String())
	host, _, _ := net.SplitHostPort(b)
	if second, err := net.Listen("tcp", net.JoinHostPort(host, port)); err == nil {
		second.Close()
		t.Errorf("%s and %s do not collide", a, b)
	}
}

// TestZKConnectString parses the connect strings that ZooKeeper's own clients accept.
func TestZKConnectString(t *testing.T) {
	for address, path := range map[string][2]string{
		"zk1:2181,zk2:2181/mq":            {"", "/mq/default"},
		"zk1:2181,zk2:2181/mq/a/":         {"shop", "/mq/a/shop"},
		"tcp://zk1:2181,tcp://zk2:2181/m": {"/", "/m"},
		"zk1/m,zk2/m":                     {"/a/b/", "/m/a/b"},
		"zk1,zk2":                         {"/zookeeper-2", "/zookeeper-2"},
		"zk://zk1:2181,zk2:2181/":         {"/a", "/a"},
	} {
		flags := map[string]string{"zk": address}
		if path[0] != "" {
			flags["zk-path"] = path[0]
		}
		cfg, _, err := Load(Sources{Flags: flags})
		if err != nil {
			t.Errorf("%s: %v", address, err)
			continue
		}
		if zk := cfg.Store.ZK; zk.Path != path[1] || !slices.Equal(zk.Addresses, []string{"zk1:2181", "zk2:2181"}) {
			t.Errorf("%s: got %q at %q, want %q", address, zk.Path, zk.Addresses, path[1])
		}
	}
	for address, path := range map[string]string{
		"zk1": "/", "zk2": "/zookeeper", "zk3": "/zookeeper/quota/a", "zk4": "/a/../b", "zk5": "a//b", "zk6": "/a b", "zk7": "/a\u200b", "zk8/a,zk9/b": "/c", "zk1/..": "/a",
	} {
		if cfg, _, err := Load(Sources{Flags: map[string]string{"zk": address, "zk-path": path}}); err == nil {
			t.Errorf("%s with %s is accepted as the path %s", address, path, cfg.Store.ZK.Path)
		}
	}
}

// A loopback host name causes a warning if ZooKeeper is on another machine.
func TestLoopbackName(t *testing.T) {
	for zk, warned := range map[string]bool{"zk1:2181": true, "127.0.0.1:2181,zk1:2181": true, "127.0.0.1:2181": false} {
		_, report, err := Load(Sources{Flags: map[string]string{"zk": zk, "hostname": "localhost", "bind": "127.0.0.1:1"}})
		if err != nil || len(report.Warnings()) > 0 != warned {
			t.Errorf("%s: %+v, %v", zk, report.Warnings(), err)
		}
	}
	if _, _, err := Load(Sources{Flags: map[string]string{"zk": "zk1:2181", "hostname": "0.0.0.0"}}); err == nil {
		t.Error("0.0.0.0 is accepted as the advertised host name")
	}
}

func TestNodeFindsItselfByLookup(t *testing.T) {
	addresses := map[string][]string{"mq1.test": {"192.0.2.1"}, "mq2.test": {"192.0.2.2", "127.0.1.1"}, "alias.test": {"127.0.1.1"}}
	for peers, want := range map[string]string{
		"mq1.test,mq2.test,unknown.test": "mq2.test:61619",
		"mq1.test,mq2.test,alias.test":   "",
		"mq1.test,a.test,b.test":         "",
		"mq1.test,mq2.test,localhost":    "localhost:61619",
	} {
		cfg, _, err := Load(Sources{Flags: map[string]string{"peers": peers}, LookupHost: func(name string) []string { return addresses[name] }})
		if (err != nil) != (want == "") || err == nil && cfg.Store.Self != want {
			t.Errorf("%s: error %v, want the node %q", peers, err, want)
		}
	}
}
