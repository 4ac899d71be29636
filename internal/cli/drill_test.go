package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/cli/drill"
	"github.com/quorate/quorate/internal/console"
)

func TestDrillHistory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "drills")
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	for i, s := range []drill.Score{
		{Fault: "transfer", ConfirmGap: 0.04, DeliveryGap: 0.06, MaxGap: 3, Sent: 400, Confirmed: 400},
		{Fault: "kill", ConfirmGap: 0.5, DeliveryGap: 0.5, MaxGap: 3, Sent: 400, Confirmed: 400},
		{Fault: "transfer", ConfirmGap: 0.08, DeliveryGap: 0.09, MaxGap: 3, Sent: 400, Confirmed: 400, Lost: 1},
	} {
		s.Time, s.MasterBefore, s.MasterAfter = at.AddDate(0, 0, 7*i), "h1:61619", "h2:61619"
		s.Evaluate(nil)
		if err := drill.AppendHistory(file, &s); err != nil {
			t.Fatal(err)
		}
	}
	stdout, stderr, code := quorate(t, "drill", "history", "--history", file)
	if code != 0 || stderr != "" {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	golden(t, "testdata/drill-history.golden", stdout)
	if stdout, _, _ := quorate(t, "drill", "history", "--history", file, "--count", "1"); strings.Contains(stdout, "kill") || !strings.Contains(stdout, "2.0x") {
		t.Errorf("--count 1:\n%s", stdout)
	}
	// A full disk has truncated the last line. The scores before and after that line must be kept.
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, whole[:len(whole)-9], 0o644); err != nil {
		t.Fatal(err)
	}
	if err := drill.AppendHistory(file, &drill.Score{Fault: "later"}); err != nil {
		t.Fatal(err)
	}
	if got, err := drill.ReadHistory(file); err != nil || len(got) != 3 || got[1].Fault != "kill" || got[2].Fault != "later" {
		t.Errorf("after a truncated line: %+v, %v", got, err)
	}
	if _, stderr, code := quorate(t, "drill", "history", "--data", t.TempDir()); code != 1 || !strings.Contains(stderr, "no drill has been recorded") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// TestDrillRefuses checks that a drill does not run if it would cause an outage or is impossible,
// and that it prints the reason.
func TestDrillRefuses(t *testing.T) {
	up := func(names ...string) (ms []console.Member) {
		for _, name := range names {
			ms = append(ms, console.Member{MemberName: name, Up: true})
		}
		return ms
	}
	node := console.Status{Node: "h1:61619", Role: console.Master, Master: "h1:61619", Replicas: 3, Quorum: 2, Members: up("h1:61619", "h2:61619", "h3:61619"),
		Connectors: []console.Connector{{Address: "[::]:61613", Speaks: []string{"stomp"}}}}
	with := func(change func(*console.Status)) console.Status {
		st := node
		change(&st)
		return st
	}
	missing := with(func(s *console.Status) {
		s.Members = append(up("h1:61619", "h2:61619"), console.Member{MemberName: "h3:61619"})
	})
	single := with(func(s *console.Status) { s.Replicas, s.Quorum, s.Members = 1, 1, up("h1:61619") })
	for name, c := range map[string]struct {
		st   console.Status
		args []string
		want string
	}{
		"no master":             {with(func(s *console.Status) { s.Role, s.Master = console.Electing, "" }), []string{"--force"}, "there is no master"},
		"not a member":          {with(func(s *console.Status) { s.Node, s.Role = "h4:61619", console.Slave }), nil, "run this command on the machine of h1:61619"},
		"node missing":          {missing, nil, "h3:61619 is missing"},
		"one node":              {single, []string{"--transfer"}, "leadership cannot be transferred"},
		"restart of one node":   {single, []string{"--restart", "true"}, "would cause an outage"},
		"restart of one of two": {with(func(s *console.Status) { s.Replicas, s.Members = 2, up("h1:61619", "h2:61619") }), []string{"--restart", "true"}, "needs 2 of its 2 nodes"},
		"no node to kill":       {node, []string{"--kill", "nowhere"}, "no node is running here"},
		"too fast":              {node, []string{"--rate", "5000"}, "--rate 5000"},
		"too long":              {node, []string{"--watch", "48h"}, "--watch 48h"},
		"two faults":            {node, []string{"--transfer", "--watch", "1s"}, "[transfer watch]"},
		"unknown ports":         {with(func(s *console.Status) { s.Connectors = nil }), nil, "--broker-url"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := serve(t, c.st)
			status := 1
			if strings.HasPrefix(name, "too ") || name == "two faults" { // usage errors
				status = 2
			}
			if _, stderr, code := quorate(t, append([]string{"drill", "--data", dir}, c.args...)...); code != status || !strings.Contains(stderr, c.want) {
				t.Errorf("exit code %d: %s", code, stderr)
			}
		})
	}
	const overSTOMP = "failover:(stomp://127.0.0.1:61613,stomp://h2:61613,stomp://h3:61613)"
	amqp := console.Connector{Address: ":5672", Speaks: []string{"amqp"}}
	stomp := console.Connector{Address: ":61613", Speaks: []string{"stomp"}}
	openWire := console.Connector{Address: ":61616", Speaks: []string{"tcp"}}
	for _, c := range []struct {
		connectors []console.Connector
		want       string
	}{
		{[]console.Connector{amqp, stomp}, overSTOMP},
		{[]console.Connector{{Address: ":61617", Speaks: []string{"tcp"}, TLS: true}, stomp}, overSTOMP},
		{[]console.Connector{amqp, stomp, openWire}, "failover:(tcp://127.0.0.1:61616,tcp://h2:61616,tcp://h3:61616)"},
	} {
		node.Connectors = c.connectors
		if url, err := drillURL([]console.Status{node}); err != nil || url != c.want {
			t.Errorf("connectors %v: got %s, %v", c.connectors, url, err)
		}
	}
}

func TestScoreIsPrinted(t *testing.T) {
	s := drill.Score{Drill: "abc", Fault: "transfer", ConfirmGap: 0.0412, DeliveryGap: 0.06, MaxGap: 3, JavaTimeout: new(6.0), Sent: 400, Confirmed: 400, MasterBefore: "h1:61619", MasterAfter: "h2:61619"}
	var out bytes.Buffer
	s.Evaluate(nil)
	if err := printScore(&out, &s); err != nil {
		t.Fatal(err)
	}
	s.Evaluate(errors.New("transfer leadership from h1: no slave is up to date"))
	if err := printScore(&out, &s); err != nil {
		t.Fatal(err)
	}
	golden(t, "testdata/drill-score.golden", out.String())
}
