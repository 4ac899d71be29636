package logging

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"net"
	"regexp"
	"strings"
	"testing"
)

// linePattern is the pattern that a log shipper for ActiveMQ parses.
var linePattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} \| (DEBUG|INFO |WARN |ERROR) \| (.*) \| (\S+) \| (.+)\n$`)

func print(t *testing.T, do func(*slog.Logger)) (level, message, component, thread string) {
	t.Helper()
	var b bytes.Buffer
	do(slog.New(New(&b, "text", slog.LevelDebug)))
	m := linePattern.FindStringSubmatch(b.String())
	if m == nil {
		t.Fatalf("not ActiveMQ's pattern: %q", b.String())
	}
	return m[1], m[2], m[3], m[4]
}

func TestPattern(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*slog.Logger)
		want [4]string
	}{
		"plain": {
			func(l *slog.Logger) { l.Warn("hello") },
			[4]string{"WARN ", "hello", "quorate", "main"},
		},
		"a Quorate line includes its attributes": {
			func(l *slog.Logger) {
				l.With("component", "quorate.cluster", "thread", "elector", "node", 3).Info("waiting", "missing", "b:1, c:1", "empty", "")
			},
			[4]string{"INFO ", `waiting node=3 missing="b:1, c:1" empty=""`, "quorate.cluster", "elector"},
		},
		"an ActiveMQ line is unchanged": {
			func(l *slog.Logger) { MasterStarted.Log(l.With("node", 3, "thread", "Task-2"), "tcp://10.0.0.1:43904") },
			[4]string{"INFO ", "Master started: tcp://10.0.0.1:43904", "org.apache.activemq.leveldb.replicated.MasterElector", "Task-2"},
		},
		"groups": {
			func(l *slog.Logger) { l.WithGroup("g").Error("x", slog.Group("h", "a", 1)) },
			[4]string{"ERROR", "x g.h.a=1", "quorate", "main"},
		},
		"a message cannot forge a line": {
			func(l *slog.Logger) { l.Info("a\n2018 | INFO", "k", "v\nw") },
			[4]string{"INFO ", `a 2018 | INFO k="v\nw"`, "quorate", "main"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			level, message, component, thread := print(t, c.do)
			if got := [4]string{level, message, component, thread}; got != c.want {
				t.Errorf("got %q\nwant %q", got, c.want)
			}
		})
	}
}

func TestJSON(t *testing.T) {
	var b bytes.Buffer
	RecoveryTry.Log(slog.New(New(&b, "json", slog.LevelInfo)), 4)
	var got map[string]any
	if err := json.Unmarshal(b.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if got["msg"] != "Recovery mode: trying to reconnect to zookeeper [4]" || got["component"] != ZKClient {
		t.Errorf("got %v", got)
	}
}

func TestLevel(t *testing.T) {
	var b bytes.Buffer
	slog.New(New(&b, "text", slog.LevelWarn)).Info("not this")
	if b.Len() > 0 {
		t.Errorf("printed %q", b.String())
	}
}

// Monitoring depends on the exact texts. The expected values are copied from ActiveMQ's logs, not
// from the table.
func TestTexts(t *testing.T) {
	for want, got := range map[string]string{
		"Not enough cluster members connected to elect a master.":                                             NotEnough.Text(),
		"Previously elected master is not online, staring new election":                                       NewElection.Text(),
		"Too many cluster members are connected.  Expected at most 3 members but there are 4 connected.":      TooMany.Text(3, 4),
		"Using Persistence Adapter: Replicated LevelDB[/opt/activemq/data/leveldb, h1:2181,h2:2181//default]": UsingReplicated.Text("/opt/activemq/data/leveldb", "h1:2181,h2:2181", "/default"),
		"Apache ActiveMQ 5.15.3 (ganinfo_mq, ID:activemq_2-56827-1526464290093-0:1) is shutting down":         ShuttingDown.Text("5.15.3", "ganinfo_mq", "ID:activemq_2-56827-1526464290093-0:1"),
	} {
		if got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	}
}

func TestAddressIsTextInJSON(t *testing.T) {
	var b bytes.Buffer
	slog.New(New(&b, "json", slog.LevelInfo)).Info("closed", "remote", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9})
	if !strings.Contains(b.String(), `"remote":"127.0.0.1:9"`) {
		t.Error(b.String())
	}
}
