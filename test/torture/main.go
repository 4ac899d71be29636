// Command torture runs clusters of real processes on separate virtual hosts and sends mixed traffic
// through them. It injects faults until the time is up or a guarantee is violated.
// docs/dev/torture.md explains the output.
//
//	go run ./test/torture -for 10m -driver both -nodes 3 -clusters 2
//	go run ./test/torture ledger   (summarizes earlier runs)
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

	"github.com/quorate/quorate/test/torture/internal/nemesis"
	"github.com/quorate/quorate/test/torture/internal/trial"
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

// A plan holds the command-line options.
type plan struct {
	trial.Options
	clusters int
	record   bool
	tracked  bool
	keep     bool
}

func torture(ctx context.Context, args []string) int {
	var p plan
	var faults, clients string
	f := flag.NewFlagSet("torture", flag.ExitOnError)
	f.StringVar(&p.Driver, "driver", "both", "election driver: peers, zookeeper, or both (one cluster for each)")
	f.StringVar(&clients, "clients", "master", "which nodes accept clients: master, or all (also checks that connections survive a failover)")
	f.IntVar(&p.Nodes, "nodes", 3, "number of nodes in a cluster")
	f.DurationVar(&p.For, "for", 10*time.Minute, "how long to inject faults; the final checks may take a few more minutes")
	f.Uint64Var(&p.Seed, "seed", 0, "seed that repeats the random choices of a run, but not its timing; 0 picks a new seed")
	f.Float64Var(&p.Rate, "rate", 200, "messages per second in each cluster")
	f.Float64Var(&p.OpenWire, "openwire", 1./3, "fraction of client connections that use OpenWire, 0 to 1")
	f.Float64Var(&p.AMQP, "amqp", 1./3, "fraction of client connections that use AMQP; the rest use STOMP")
	f.BoolVar(&p.MQTT, "mqtt", true, "also run MQTT publishers and subscribers")
	f.StringVar(&faults, "faults", "", "comma-separated fault names (default all); -faults list prints them")
	f.IntVar(&p.clusters, "clusters", 1, "number of concurrent clusters for each driver, each with its own seed")
	f.StringVar(&p.Dir, "dir", os.TempDir(), "parent of the cluster directories; a directory is kept after a violation")
	f.BoolVar(&p.keep, "keep", false, "also keep the directories of clusters without violations")
	f.Int64Var(&p.Memory, "memory", 700<<20, "limit of a node's resident memory in bytes; 0 means no limit")
	f.IntVar(&p.Survey, "survey", 0, "instead of -for: inject each fault alone this many times and print the longest interruptions")
	f.IntVar(&p.Crowd, "crowd", 0, "instead of mixed traffic: run this many clients on a tenth as many queues, with a fault every 30 seconds")
	f.BoolVar(&p.record, "enter", false, "add a line for each cluster to "+localLedgerFile)
	f.BoolVar(&p.tracked, "tracked", false, "with -enter: write to the tracked file "+ledgerFile+" instead")
	_ = f.Parse(args) // Parse exits on an error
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
		fmt.Fprintf(os.Stderr, "-openwire %v -amqp %v: each value and their sum must be between 0 and 1\n", p.OpenWire, p.AMQP)
		return 2
	}
	if p.AllClients = clients == "all"; !p.AllClients && clients != "master" {
		fmt.Fprintf(os.Stderr, "-clients %q: use master or all\n", clients)
		return 2
	}
	if p.Seed == 0 {
		p.Seed = uint64(rand.Uint32())
	}
	return p.run(ctx)
}
