package main

import (
	"encoding/xml"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	pprof "github.com/google/pprof/profile"
)

func TestMain(m *testing.M) {
	runAsBoundNode()
	os.Exit(m.Run())
}

func TestRoundOrderIsBalanced(t *testing.T) {
	systems := []string{"a", "b", "c", "d"}
	positions := map[string]int{}
	for round := range 2 * len(systems) {
		order := roundOrder(systems, round)
		if got := slices.Sorted(slices.Values(order)); !slices.Equal(got, systems) {
			t.Fatalf("round %d: got %v, want each of %v once", round, order, systems)
		}
		for i, s := range order {
			positions[s] += i
		}
		if round%2 == 1 && (positions["a"] != positions["b"] || positions["a"] != positions["c"] || positions["a"] != positions["d"]) {
			t.Errorf("after round %d, the sums of the positions differ: %v", round, positions)
		}
	}
	if first := roundOrder(systems, 2)[0]; first != "b" {
		t.Errorf("round 2 starts with %s, want b", first)
	}
}

func TestBoundStoresConfirmedMessagesOnAMajority(t *testing.T) {
	b := &bound{}
	err := runSystem(b, t.TempDir(), func(system) error {
		sent, err := b.send(newQuota(time.Hour, 20), nil)
		if err != nil {
			return err
		}
		if err := b.verify(append(slices.Clone(sent), 1)); len(sent) != 20 || !errors.Is(err, errMismatch) {
			t.Errorf("with %d sent messages and one invented message: got %v, want a mismatch", len(sent), err)
		}
		return b.verify(sent)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSerialLimit(t *testing.T) {
	sample := func(seconds int64, stack ...string) *pprof.Sample {
		s := &pprof.Sample{Value: []int64{seconds * 1e9}}
		for _, name := range stack {
			s.Location = append(s.Location, &pprof.Location{Line: []pprof.Line{{Function: &pprof.Function{Name: "github.com/quorate/quorate/internal/" + name}}}})
		}
		return s
	}
	// The profile covers only half of the CPU time, which must not change the cost per message.
	p := &pprof.Profile{SampleType: []*pprof.ValueType{{Type: "cpu"}}, Sample: []*pprof.Sample{
		sample(2, "broker.callback", "cluster/replica.(*applier).round"), sample(3, "cluster/replica/link.(*outbound).write"), sample(5, "stomp.parse"),
	}}
	cost := newClusterCost()
	for role, used := range map[string]float64{"master": 20, "slave": 10} {
		cost[role].messages, cost[role].used = 1e6, used
		if err := cost[role].addProfile(p); err != nil {
			t.Fatal(err)
		}
	}
	if byCores, byStage, busiest := cost.limits(); byCores != 800_000 || byStage != 250_000 || busiest != stages[0] {
		t.Errorf("got %v, %v and %v, want 800000, 250000 and the master's applier", byCores, byStage, busiest)
	}
	if cells, titles := cost.column(), serialTitles(); len(cells) != len(titles) {
		t.Errorf("got %d cells for %d rows", len(cells), len(titles))
	}
}

func TestWorstGapComesFirst(t *testing.T) {
	var all []result
	for id, rates := range map[string][]float64{"quorate": {200, 90}, "slave": {160, 84}, "other": {100, 100}, "other-slave": {320, 28}, "activemq": {50, 30}} {
		for i, rate := range rates {
			all = append(all, result{id: id, system: id, work: []string{"send", "drain"}[i], rate: rate})
		}
	}
	all = append(all, result{id: "quorate", system: "quorate", work: "receive", absent: "failed"})
	var got []string
	for _, row := range gapRows(all, []string{"quorate", "other", "activemq", "slave", "other-slave", "nats"}) {
		got = append(got, regexp.MustCompile(` \(.*?\)`).ReplaceAllString(strings.Join(row, "|"), ""))
	}
	want := []string{
		"workload|route|operations/s|ratio to quorate, directly|ratio to other|ratio to activemq",
		"receive|directly|failed|—|—|—",
		"send|through a slave|160|0.80|0.50|3.20",
		"drain|directly|90|—|0.90|3.00",
		"drain|through a slave|84|0.93|3.00|2.80",
		"send|directly|200|—|2.00|4.00",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestRatiosCoverEveryOtherSystem(t *testing.T) {
	all := []result{
		{id: "quorate", system: "new", work: "a", rate: 120}, {id: "other", system: "old", work: "a", rate: 60},
		{id: "kafka", system: "Kafka", work: "a", rate: 40}, {id: boundID, system: "bound", work: "a", absent: string(errOnlyB)},
		{system: "disk baseline", work: "flush", rate: 1000},
	}
	var got []string
	for _, row := range ratioRows(all, []string{"quorate", "other"})[1:] {
		got = append(got, strings.Join(row, "|"))
	}
	want := []string{"a|rate, to old|2.00 (2.00–2.00)|—", "a|rate, to Kafka|3.00 (3.00–3.00)|1.50 (1.50–1.50)"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPlateau(t *testing.T) {
	p := plateau{length: 3, best: map[string]float64{}}
	// A slow run is no plateau, and small gains add up to a rise.
	for i, rate := range []float64{100, 80, 200, 204, 208, 212, 190, 220, 215} {
		if p.reached() {
			t.Fatalf("the plateau is reached before run %d", i)
		}
		p.add("a", rate)
	}
	if !p.reached() {
		t.Error("three runs without a rise are no plateau")
	}
}

func TestCountsTable(t *testing.T) {
	var all []result
	for _, flushes := range []float64{1, 9, 2} {
		all = append(all, result{work: "b", system: "Quorate", counts: []nodeCounts{{flushes, 18, 4800, 19}, {1, 3, 1800, 13}}}, result{work: "b", system: "NATS"})
	}
	var out strings.Builder
	countsTable(&out, all)
	want := "| workload | per operation: master / slave | log flushes | allocations | allocated bytes | context switches | | --- | --- | --- | --- | --- | --- | " +
		"| b | Quorate | 2.00 / 1.00 | 18.00 / 3.00 | 4800.00 / 1800.00 | 19.00 / 13.00 |"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestChart(t *testing.T) {
	var svg struct {
		Texts []string `xml:"text"`
		Rects []struct {
			Width string `xml:"width,attr"`
		} `xml:"rect"`
	}
	err := xml.Unmarshal(chart([]result{
		{work: "a", system: "Quorate", rate: 1000}, {work: "a", system: "Quorate", rate: 3000}, {work: "a", system: "<other>", rate: 1000},
		{work: "a", system: "third", rate: 9000}, {work: "a", system: "third", absent: "failed"}, {work: "flush", rate: 7000},
	}), &svg)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := svg.Texts[3:], []string{"Quorate", "2,000", "<other>", "1,000", "third", "failed"}; !slices.Equal(got, want) {
		t.Errorf("got the labels %q, want %q", got, want)
	}
	if bars := svg.Rects[1:]; len(bars) != 2 || bars[0].Width != "176" || bars[1].Width != "88" {
		t.Errorf("got the bars %v, want the widths 176 and 88", bars)
	}
}
