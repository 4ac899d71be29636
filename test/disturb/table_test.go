package disturb

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// No application suffers more from a disturbance with Quorate than with ActiveMQ.
func TestTable(t *testing.T) {
	skipUnlessChosen(t, "table")
	apps := choose(t, *appsFlag, applications, func(a application) string { return a.name })
	chosen := choose(t, *disturbanceFlag, disturbances, func(d disturbance) string { return d.name })
	out := &table{products: choose(t, *systemsFlag, products, func(p product) string { return p.name })}
	out.printHead()
	for _, d := range chosen {
		turn := slices.IndexFunc(disturbances, func(other disturbance) bool { return other.name == d.name })
		client := chosenClient(clientVersions[turn%len(clientVersions)])
		cells := play(t, d, out.products, setting{apps: apps, client: client, elements: d.elements, proxied: d.proxied, pace: pace})
		for _, a := range apps {
			out.printRow(d, a, client, cells)
		}
		fmt.Println()
	}
	out.printSummary()
	if len(out.worse) > 0 {
		t.Errorf("%d cells are worse than ActiveMQ's", len(out.worse))
	}
}

// play disturbs the products at the same time, so that they meet the same load of the machine. It returns their cells by
// application. A product whose scene has failed has none.
func play(t *testing.T, d disturbance, products []product, set setting) map[product]map[string]cell {
	var (
		mu               sync.Mutex
		cells            = map[product]map[string]cell{}
		scenes, starting sync.WaitGroup
	)
	starting.Add(len(products))
	for _, p := range products {
		scenes.Go(func() {
			arrive := sync.OnceFunc(starting.Done)
			defer arrive()
			t.Run(d.name+"-"+p.name, func(t *testing.T) {
				s := newScene(t, p, set)
				arrive()
				starting.Wait()
				result := s.suffer(d)
				mu.Lock()
				defer mu.Unlock()
				cells[p] = result
			})
		})
	}
	scenes.Wait()
	return cells
}

// A table prints its rows at once, and collects the cells for its summary.
type table struct {
	products              []product
	worse, known, bothBad []string
}

const (
	rowFormat  = "%-8s %-17s %-8s"
	cellFormat = " | %4v %4v %4v %5v %4v %6v %-5s"
)

func (*table) printLine(line string) { fmt.Println(strings.TrimRight(line, " ")) }

func (t *table) printHead() {
	fmt.Println("Each cell has the messages that were lost, repeated, dead-lettered and stuck, the exceptions, and the longest pause in seconds.")
	fmt.Print("A pause with a plus sign had not ended.\n\n")
	titles, measures := fmt.Sprintf(rowFormat, "", "", ""), fmt.Sprintf(rowFormat, "", "application", "client")
	for _, p := range t.products {
		head := fmt.Sprintf(cellFormat, "lost", "rep", "dead", "stuck", "exc", "pause", "")
		titles, measures = titles+fmt.Sprintf("%-*s", len(head), " | "+p.title), measures+head
	}
	t.printLine(titles)
	t.printLine(measures)
}

func (t *table) printRow(d disturbance, a application, client string, cells map[product]map[string]cell) {
	line := fmt.Sprintf(rowFormat, d.name, a.name, a.client(client))
	theirs, compared := cells[activeMQ][a.name]
	for _, p := range t.products {
		c, played := cells[p][a.name]
		if !played {
			line += fmt.Sprintf(cellFormat, "-", "-", "-", "-", "-", "-", "")
			continue
		}
		v := asGood
		if compared && !p.activeMQ {
			v = t.note(d, p, a, c, theirs)
		}
		pause := fmt.Sprintf("%.1f", c.pause.Seconds())
		if c.halted {
			pause += "+"
		}
		line += fmt.Sprintf(cellFormat, c.lost, c.repeated, c.dead, c.stuck, c.exceptions, pause, v)
	}
	t.printLine(line)
}

// note judges a cell, and keeps it for the summary.
func (t *table) note(d disturbance, p product, a application, ours, theirs cell) verdict {
	v, excess := judge(d, p, a, ours, theirs)
	name := fmt.Sprintf("%s, %s, %s", d.name, a.name, p.title)
	switch v {
	case worse:
		t.worse = append(t.worse, name+": "+excess)
	case known:
		t.known = append(t.known, name+": "+excess)
	}
	if ours.bad() && theirs.bad() {
		t.bothBad = append(t.bothBad, name)
	}
	return v
}

func (t *table) printSummary() {
	if !slices.Contains(t.products, activeMQ) {
		fmt.Println("No cell was judged, because ActiveMQ was not among the systems.")
		return
	}
	list := func(title string, cells []string) {
		fmt.Printf("%s: %d\n", title, len(cells))
		for _, c := range cells {
			fmt.Println("  " + c)
		}
	}
	list("Cells in which both brokers are bad", t.bothBad)
	list("Cells that are worse than ActiveMQ's for a known reason", t.known)
	if len(t.known) > 0 {
		fmt.Println(knownReason)
	}
	list("Cells that are worse than ActiveMQ's for another reason", t.worse)
}
