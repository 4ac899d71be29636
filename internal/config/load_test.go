package config

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "regenerate the golden files")

// golden compares got with a file, or writes it with -update.
func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (go test -update writes it); got:\n%s", file, got)
	}
}

// TestReports loads each XML file in testdata and compares its report with the golden file.
func TestReports(t *testing.T) {
	files, err := filepath.Glob("testdata/*.xml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no test data: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			_, report, err := Load(Sources{File: file, Flags: map[string]string{"memory": "400 mb"}})
			var b strings.Builder
			for _, f := range report.Findings {
				fmt.Fprintln(&b, report.Text(f))
			}
			var refused *RefusedError
			switch {
			case errors.As(err, &refused):
				for _, line := range strings.Split(refused.Error(), "\n") {
					if !strings.Contains(b.String(), line+"\n") {
						t.Errorf("the error has a line that the report lacks: %s", line)
					}
				}
			case err != nil:
				t.Fatal(err)
			}
			golden(t, strings.TrimSuffix(file, ".xml")+".golden", b.String())
		})
	}
}

func TestArticle(t *testing.T) {
	cfg, _, err := Load(Sources{File: "xbean:file:testdata/article.xml", Define: map[string]string{"activemq.data": "/opt/activemq/data"}})
	if err != nil {
		t.Fatal(err)
	}
	want := Store{
		Adapter: "replicatedLevelDB", Dir: "/opt/activemq/data/leveldb", Replicas: 3, Election: ZooKeeper,
		Bind: "0.0.0.0:0", Hostname: "10.188.102.149", Weight: 1, Preferred: "false",
		ZK: ZK{Addresses: []string{"10.188.102.149:2181", "10.188.102.24:2181", "10.188.102.210:2181"},
			Path: "/default", SessionTimeout: 2 * time.Second}, FollowUser: "admin", Clients: ClientsMaster, HoldClients: 5 * time.Second, DrainDelay: 3 * time.Second,
		Sync: []string{"quorum_disk"}, SegmentSize: 64 * mib, LogLimit: 256 * mib, CacheSize: 16 * mib, GenerationSize: 48 * mib, RetainedLogSize: 8 * gib,
	}
	if !reflect.DeepEqual(cfg.Store, want) {
		t.Errorf("got  %+v\nwant %+v", cfg.Store, want)
	}
	if cfg.BrokerName != "ganinfo_mq" || cfg.DataDir != "/opt/activemq/data" {
		t.Errorf("broker %q, data %q", cfg.BrokerName, cfg.DataDir)
	}
	if name := cfg.Store.MemberName(); name != "10.188.102.149:/opt/activemq/data/leveldb" {
		t.Errorf("with a dynamic port the member name is %q", name)
	}
	if c := cfg.Transports; len(c) != 5 || c[0].Bind != "0.0.0.0:61613" || c[0].MaxConnections != 1000 || c[1].Scheme != "amqp" || c[2].Scheme != "mqtt" || c[3].Scheme != "tcp" || c[3].Bind != "0.0.0.0:61616" || c[4].Scheme != "ws" {
		t.Errorf("connectors %+v", cfg.Transports)
	}
}

func TestWithoutFile(t *testing.T) {
	cfg, report, err := Load(Sources{})
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Findings) > 0 {
		t.Errorf("the defaults have findings: %+v", report.Findings)
	}
	if cfg.BrokerName != "localhost" || cfg.Store.Replicas != 1 || cfg.Store.Election != Alone {
		t.Errorf("got %+v", cfg)
	}
	if cfg.Store.Bind != "" {
		t.Errorf("a single node listens for replication at %q", cfg.Store.Bind)
	}
	if c := cfg.Transports; len(c) != 2 || c[0].Scheme != "stomp" || c[0].Bind != "127.0.0.1:61613" || c[0].Optional ||
		c[1].Scheme != "tcp" || c[1].Bind != "127.0.0.1:61616" || !c[1].Optional {
		t.Errorf("connectors %+v", c)
	}
	if wd, _ := os.Getwd(); cfg.Store.Dir != filepath.Join(wd, "data", "store") || cfg.AdminSocket != filepath.Join(wd, "data", "quorate.sock") {
		t.Errorf("store %q, socket %q", cfg.Store.Dir, cfg.AdminSocket)
	}
}

// TestFlagsAndVariables sets keys with flags and environment variables.
func TestFlagsAndVariables(t *testing.T) {
	for name, c := range map[string]struct {
		flags map[string]string
		env   map[string]string
		file  string
		check func(*Config) bool
		fails string // part of the error
	}{
		"peers, found by bind": {
			flags: map[string]string{"peers": "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", "bind": "127.0.0.1:2"},
			check: func(c *Config) bool {
				return c.Store.Election == Peers && c.Store.Replicas == 3 && c.Store.Self == "127.0.0.1:2" && c.Store.MemberName() == "127.0.0.1:2"
			},
		},
		"peers, found by host name": {
			flags: map[string]string{"peers": "h1,h2,h3", "hostname": "H2"},
			check: func(c *Config) bool { return c.Store.Self == "h2:61619" && c.Store.Bind == "h2:61619" },
		},
		"peers, with self": {
			flags: map[string]string{"peers": "h1,h2,h3", "self": "h3", "bind": "0.0.0.0"},
			check: func(c *Config) bool { return c.Store.Self == "h3:61619" && c.Store.Bind == "0.0.0.0:61619" },
		},
		"peers, unclear":       {flags: map[string]string{"peers": "h1,h2,h3"}, fails: "which of the peers"},
		"peers, not one":       {flags: map[string]string{"peers": "h1,h2,h3", "self": "h4"}, fails: "not one of the peers"},
		"peers, twice":         {flags: map[string]string{"peers": "h1,h1:61619,h3"}, fails: "twice"},
		"peers, other number":  {flags: map[string]string{"peers": "h1,h2,h3", "self": "h1", "replicas": "5"}, fails: "names 3 nodes"},
		"no election mode":     {flags: map[string]string{"replicas": "3"}, fails: "cannot find each other"},
		"an unknown flag":      {flags: map[string]string{"nope": "3"}, fails: "no flag --nope"},
		"peers and ZooKeeper":  {flags: map[string]string{"peers": "h1,h2,h3", "zk": "h1"}, fails: "not both"},
		"flags beat variables": {flags: map[string]string{"broker-name": "f"}, env: map[string]string{"QUORATE_BROKER_NAME": "e"}, check: func(c *Config) bool { return c.BrokerName == "f" }},
		"variables beat the file": {
			file: "testdata/article.xml", env: map[string]string{"QUORATE_BROKER_NAME": "e", "QUORATE_SECURITY_TOKEN": "t"},
			check: func(c *Config) bool { return c.BrokerName == "e" && c.Store.SecurityToken == "t" },
		},
		"peers beat the file's ZooKeeper": {
			file: "testdata/article.xml", flags: map[string]string{"peers": "h1,h2,h3", "self": "h1"},
			check: func(c *Config) bool { return c.Store.Election == Peers && c.Store.ZK.Addresses == nil },
		},
		"--data also moves the store": {
			file: "testdata/article.xml", flags: map[string]string{"data": "/d"},
			check: func(c *Config) bool { return c.DataDir == "/d" && c.Store.Dir == "/d/leveldb" },
		},
		"ZooKeeper by a flag": {
			flags: map[string]string{"zk": "z1,z2,z3"},
			check: func(c *Config) bool {
				return c.Store.Election == ZooKeeper && c.Store.Replicas == 3 && c.Store.Bind == "0.0.0.0:61619" && c.Store.Hostname != ""
			},
		},
		"one replica elects itself": {
			file: "testdata/article.xml", flags: map[string]string{"replicas": "1"},
			check: func(c *Config) bool { return c.Store.Election == Alone && c.Store.Quorum() == 1 },
		},
		"two would each be the only master": {
			flags: map[string]string{"zk": "z1", "replicas": "1"}, fails: "a second node with these settings would be a second master",
		},
		"STOMP elsewhere": {
			file: "testdata/article.xml", flags: map[string]string{"stomp": "127.0.0.1:7"},
			check: func(c *Config) bool {
				return len(c.Transports) == 5 && c.Transports[0].Bind == "127.0.0.1:7" && c.Transports[0].MaxConnections == 1000
			},
		},
		"a size from a flag or variable beats the file's percentage": {
			file: "testdata/shipped.xml", flags: map[string]string{"memory-usage": "33mb", "store-usage": "10mb"}, env: map[string]string{"QUORATE_TEMP_USAGE": "11mb"},
			check: func(c *Config) bool {
				return c.Usage.Memory == 33*mib && c.Usage.Store == 10*mib && c.Usage.Temp == 11*mib
			},
		},
		"0 is no limit": {
			file: "testdata/shipped.xml", flags: map[string]string{"memory-usage": "0", "store-usage": "0", "memory": "400mb"},
			check: func(c *Config) bool {
				return c.Usage.Memory == 100*mib && c.Usage.Store == diskSize(c.Store.Dir)/100*100
			},
		},
		"a limit below the minimum": {
			flags: map[string]string{"store-usage": "1"},
			check: func(c *Config) bool { return c.Usage.Store == mib },
		},
		"OpenWire elsewhere": {
			file: "testdata/article.xml", flags: map[string]string{"openwire": "tcp://127.0.0.1:7"},
			check: func(c *Config) bool {
				o := c.Transports[3]
				return o.Scheme == "tcp" && o.Bind == "127.0.0.1:7" && o.URI == "tcp://127.0.0.1:7" && o.MaxConnections == 1000
			},
		},
		"OpenWire without a file": {
			flags: map[string]string{"openwire": "127.0.0.1:7"},
			check: func(c *Config) bool {
				return len(c.Transports) == 2 && c.Transports[0].Scheme == "stomp" && c.Transports[1].Scheme == "tcp" && c.Transports[1].Inactivity == nil
			},
		},
		"OpenWire off": {
			file: "testdata/article.xml", flags: map[string]string{"openwire": "off"},
			check: func(c *Config) bool {
				return !slices.ContainsFunc(c.Transports, func(o Connector) bool { return o.Scheme == "tcp" })
			},
		},
		"STOMP off in other words": {flags: map[string]string{"stomp": "No"}, check: func(c *Config) bool { return len(c.Transports) == 0 }},
		"STOMP with TLS":           {env: map[string]string{"QUORATE_STOMP": "stomp+ssl://127.0.0.1:7"}, fails: "TLS"},
		"only a port":              {env: map[string]string{"QUORATE_STOMP": "28401"}, fails: "a port and no host"},
		"host names are case-insensitive": {
			flags: map[string]string{"peers": "Node1:1,NODE2:1,node3:1", "self": "node2:1"},
			check: func(c *Config) bool { return c.Store.Self == "node2:1" && c.Store.Peers[0] == "node1:1" },
		},
		"semicolons": {
			flags: map[string]string{"peers": "h1;h2;h3", "self": "h3"},
			check: func(c *Config) bool { return c.Store.Replicas == 3 && c.Store.Election == Peers },
		},
		"STOMP off":               {flags: map[string]string{"stomp": "off"}, check: func(c *Config) bool { return len(c.Transports) == 0 }},
		"the same port":           {flags: map[string]string{"zk": "z", "bind": "127.0.0.1:7", "stomp": "127.0.0.1:7"}, fails: "is already used by the replication port"},
		"a secret is not printed": {env: map[string]string{"QUORATE_SECURITY_TOKEN": "geheim"}, check: func(c *Config) bool { return c.Store.SecurityToken == "geheim" }},
	} {
		t.Run(name, func(t *testing.T) {
			src := Sources{File: c.file, Flags: c.flags}
			for k, v := range c.env {
				src.Environ = append(src.Environ, k+"="+v)
			}
			cfg, report, err := Load(src)
			if c.fails != "" {
				if err == nil || !strings.Contains(err.Error(), c.fails) {
					t.Fatalf("got %v, want an error with %q", err, c.fails)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if !c.check(cfg) {
				t.Errorf("got %+v", cfg)
			}
			for _, f := range report.Findings {
				if strings.Contains(report.Text(f), "geheim") {
					t.Errorf("a secret is printed: %s", report.Text(f))
				}
			}
		})
	}
}

func TestUnknownVariable(t *testing.T) {
	_, report, err := Load(Sources{Environ: []string{"QUORATE_REPLICA=3", "QUORATE_CONFIG=x", "PATH=y", "QUORATE_NAME="}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range report.Findings {
		got = append(got, report.Text(f))
	}
	want := []string{"ignored: QUORATE_NAME: unknown variable", "ignored: QUORATE_REPLICA: unknown variable; did you mean QUORATE_REPLICAS?"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestGuarantee(t *testing.T) {
	for _, c := range []struct {
		store Store
		want  string
	}{
		{Store{Replicas: 3, Sync: []string{"quorum_disk"}}, `sync="quorum_disk": a confirmed message is flushed to disk by 2 of 3 nodes`},
		{Store{Replicas: 3, Sync: []string{"local_disk"}}, `sync="local_disk" is configured, but quorum_disk is used: a confirmed message is flushed to disk by 2 of 3 nodes`},
		{Store{Replicas: 1, Sync: []string{"quorum_disk"}}, `sync="quorum_disk": a confirmed message is flushed to this node's disk`},
	} {
		if got := c.store.Guarantee(); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestMalformed(t *testing.T) {
	deep := strings.Repeat("<a>", maxDepth+1)
	for name, c := range map[string]struct{ doc, fails string }{
		"empty":        {"", "no XML element"},
		"not closed":   {"<beans>\n<broker>", "line 2"},
		"other root":   {"<html/>", "expected <beans> or <broker>"},
		"no broker":    {"<beans/>", "no <broker>"},
		"too deep":     {deep, "nested more than"},
		"second root":  {"<broker/><broker/>", "second root"},
		"too large":    {"<broker>" + strings.Repeat(" ", maxFileSize) + "</broker>", "at most"},
		"too many":     {"<broker>" + strings.Repeat("<a/>", maxElements) + "</broker>", "more than"},
		"charset":      {`<?xml version="1.0" encoding="EBCDIC"?><broker/>`, "EBCDIC"},
		"loop":         {`<broker brokerName="${a:${b}}"/>`, "refer to each other"},
		"unterminated": {`<broker brokerName="${a"/>`, "closing brace"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := Load(Sources{document: []byte(c.doc), Define: map[string]string{"b": "${b}"}})
			if err == nil || !strings.Contains(err.Error(), c.fails) {
				t.Errorf("got %v, want %q", err, c.fails)
			}
		})
	}
}

func FuzzLoad(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.xml")
	for _, file := range files {
		doc, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(doc)
	}
	f.Fuzz(func(t *testing.T, doc []byte) {
		cfg, report, err := Load(Sources{document: doc, Flags: map[string]string{"memory": "400 mb"}})
		if (cfg == nil) == (err == nil) {
			t.Fatalf("configuration %v with error %v", cfg, err)
		}
		if err == nil && len(report.Refused()) > 0 {
			t.Fatal("loaded with refused lines")
		}
		if cfg != nil && (cfg.Store.Replicas < 1 || cfg.Store.Dir == "" || cfg.Store.Hostname == "") {
			t.Fatalf("incomplete: %+v", cfg)
		}
	})
}
