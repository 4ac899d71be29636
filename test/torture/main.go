// Command torture runs clusters of real processes on hosts of their own, drives
// all kinds of traffic through them, and does harm to them until a time is up or
// something was lost. docs/torture.md tells how to read it.
//
//	go run ./test/torture -for 10m -driver both -nodes 3 -clusters 2
//	go run ./test/torture ledger   (sums up what was run so far)
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/torture/nemesis"
	"github.com/quorate/quorate/test/torture/trial"
)

func main() {
	if trialProcess() {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if len(os.Args) > 1 && os.Args[1] == "ledger" {
		if err := summary(os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(torture(ctx, os.Args[1:]))
}

// plan is what the flags say.
type plan struct {
	trial.Options
	clusters int
	record   bool
	tracked  bool
	keep     bool
}

func torture(ctx context.Context, args []string) int {
	var p plan
	var faults string
	f := flag.NewFlagSet("torture", flag.ExitOnError)
	f.StringVar(&p.Driver, "driver", "both", "how a master is elected: peers, zookeeper, or both, a cluster each")
	f.IntVar(&p.Nodes, "nodes", 3, "nodes of a cluster")
	f.DurationVar(&p.For, "for", 10*time.Minute, "how long to do harm; some minutes of judging may follow")
	f.Uint64Var(&p.Seed, "seed", 0, "repeats the choices of a run, not its timing; 0: a new one")
	f.Float64Var(&p.Rate, "rate", 200, "messages a second, in each cluster")
	f.Float64Var(&p.OpenWire, "openwire", 1./3, "what part of the clients' connections speaks OpenWire, 0 to 1")
	f.Float64Var(&p.AMQP, "amqp", 1./3, "what part of them speaks AMQP; the others speak STOMP")
	f.BoolVar(&p.MQTT, "mqtt", true, "have devices publish and subscribe over MQTT, too")
	f.StringVar(&faults, "faults", "", "names of faults, separated by commas; all when empty; -faults list prints them")
	f.IntVar(&p.clusters, "clusters", 1, "clusters at the same time, of each driver; each has a seed of its own")
	f.StringVar(&p.Dir, "dir", os.TempDir(), "where a directory for each cluster is made; it stays if something is wrong")
	f.BoolVar(&p.keep, "keep", false, "keep the directories of clusters that had nothing wrong, too")
	f.Int64Var(&p.Memory, "memory", 700<<20, "bytes that a node may have resident; 0: no limit")
	f.IntVar(&p.Survey, "survey", 0, "instead of -for: so many rounds of each fault by itself, and a table of the longest gaps")
	f.IntVar(&p.Crowd, "crowd", 0, "so many clients over a tenth as many queues instead of all kinds of traffic, and a fault each half minute")
	f.BoolVar(&p.record, "enter", false, "add a line for each cluster to "+localLedgerFile)
	f.BoolVar(&p.tracked, "tracked", false, "with -enter: write to the tracked file "+ledgerFile+" instead")
	_ = f.Parse(args) // it exits
	switch {
	case faults == "list":
		for _, f := range nemesis.All {
			fmt.Printf("%-15s %s\n", f.Name, f.Doc)
		}
		return 0
	case faults != "":
		p.Faults = strings.Split(faults, ",")
	}
	if p.Crowd > 0 && faults == "" {
		p.Faults = []string{"crash-master", "pause-master", "transfer", "power", "stop", "crash-slave", "crash-majority"}
	}
	if p.OpenWire < 0 || p.AMQP < 0 || p.OpenWire+p.AMQP > 1 {
		fmt.Fprintf(os.Stderr, "-openwire %v -amqp %v: want 0 to 1, also for their sum\n", p.OpenWire, p.AMQP)
		return 2
	}
	if p.Seed == 0 {
		p.Seed = uint64(rand.Uint32())
	}
	return p.run(ctx)
}
