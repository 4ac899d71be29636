package effects

import (
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/config"
)

var (
	controls = flag.Bool("controls", false, "also run each scenario without each of its keys, and expect a failure")
	patience = flag.Duration("patience", 25*time.Second, "time limit of a step; it is below the default timeouts of 30 seconds")
	width    = flag.Int("width", 12, "number of concurrent runs")
)

func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "stop" { // the command stop must detect a suspended node
		timing.Extend()
	}
	if os.Getenv(asCommand) != "" {
		os.Exit(cli.Main(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func TestScenarios(t *testing.T) { runScenarios(t, newFixtures(t), "") }

// server returns "$ldap" or "$zk" if the scenario needs an LDAP server or ZooKeeper, and ""
// otherwise.
func (s *scenario) server() string {
	for _, name := range []string{"$ldap", "$zk"} {
		if strings.Contains(s.text, name) {
			return name
		}
	}
	return ""
}

// runScenarios runs the scenarios that need the given server (see scenario.server). Scenarios spend
// most of their time waiting, so more of them run concurrently than there are processors.
func runScenarios(t *testing.T, f *fixtures, server string) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, *width)
	start := func(name string, test func(context.Context, *testing.T)) {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { test(t.Context(), t) })
		})
	}
	for _, s := range readScenarios(t) {
		if s.server() != server {
			continue
		}
		for _, protocol := range s.protocols {
			name := s.keys[0] + "/" + protocol
			start(name, func(ctx context.Context, t *testing.T) { s.prove(ctx, t, f, protocol) })
			for i, key := range s.keys {
				if *controls {
					start(name+"-without-"+key, func(ctx context.Context, t *testing.T) { s.control(ctx, t, f, protocol, i) })
				}
			}
		}
	}
}

// prove runs the scenario with all its keys set. Every step must succeed.
func (s *scenario) prove(ctx context.Context, t *testing.T, f *fixtures, protocol string) {
	r, err := execute(ctx, f, s.lines(allKeys), protocol)
	if err != nil {
		t.Fatalf("%s: %v", s.at, err)
	}
	for _, key := range s.keys {
		if !slices.Contains(valueOptions, key) && !slices.ContainsFunc(r.reports, func(report *config.Report) bool { return report.From(key) != "" }) {
			t.Errorf("%s: the configuration does not set %s", s.at, key)
		}
	}
}

// control runs the scenario with one key omitted, as a negative control: a step must fail. If the
// key's mark has a replacement ([[text|replacement]]), the configuration check may instead report
// that the replacement is not honoured.
func (s *scenario) control(ctx context.Context, t *testing.T, f *fixtures, protocol string, omit int) {
	r, err := execute(ctx, f, s.lines(omit), protocol)
	replacement := mark.FindAllStringSubmatch(s.text, -1)[omit][2]
	if errors.As(err, new(*config.RefusedError)) && replacement == "" {
		t.Errorf("%s: the configuration needs %s, so the mark needs a replacement: %v", s.at, s.keys[omit], err)
	}
	for _, report := range r.reports {
		for _, finding := range report.Findings {
			if replacement != "" && finding.Verdict != config.Honoured && strings.HasSuffix(finding.What, replacement) {
				return
			}
		}
	}
	if err == nil {
		t.Errorf("%s: the scenario succeeds without %s", s.at, s.keys[omit])
	}
	t.Log(err)
}
