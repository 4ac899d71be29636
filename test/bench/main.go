// Command bench compares Quorate with other brokers on one machine. It interleaves the brokers
// round by round, so that drift in the machine's speed affects all of them. Every replicated broker
// runs three nodes with three copies of the data. Tables go to stdout and progress goes to stderr.
// All servers listen on loopback and exit with the benchmark.
//
//	go -C bench run . -rounds 3                     workloads (a) to (f) and (h) to (l)
//	go -C bench run . -mode ratios                  ratios to NATS, to the disk and between protocols
//	go -C bench run . -mode serial                  serial share of a master, and its limit on 16 cores
//	go -C bench run . -mode java                    ActiveMQ's Java client, on Quorate and ActiveMQ
//	go -C bench run . -mode protocols               overhead of OpenWire and STOMP
//	go -C bench run . -mode growth -of size         scaling by size, connections or depth
//	go -C bench run . -mode isolation               effect of one misbehaving client on others
//	go -C bench run . -mode monitors                overhead of open consoles and monitoring
//	go -C bench run . -mode mqtt                    MQTT QoS 1, compared with Mosquitto
//	go -C bench run . -mode amqp                    AMQP 1.0, compared with RabbitMQ and Artemis
//	go -C bench run . -mode idle                    memory per idle connection
//	go -C bench run . -mode slow-disk               time until a master with a slow disk is replaced
//	go -C bench run . -mode soak                    drift of one cluster over many rounds
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"
)

// options holds the command-line flags.
type options struct {
	systems, workloads []string
	rounds             int
	load               load
	of, chart          string
	deep               int
}

// check rejects invalid flags before any broker starts.
func (o options) check() error {
	for _, name := range o.systems {
		if _, err := newSystem(name); err != nil {
			return err
		}
	}
	for _, name := range o.workloads {
		if _, err := findWorkload(name); err != nil {
			return err
		}
	}
	if o.load.size < 8 || o.load.size > poolSize {
		return fmt.Errorf("-size %d is not between 8 and %d", o.load.size, poolSize)
	}
	if o.rounds < 1 || o.load.time <= 0 || o.load.limit <= 0 {
		return errors.New("-rounds, -time and -limit must be positive")
	}
	return nil
}

func main() {
	log.SetFlags(0)
	runAsBoundNode()
	var (
		o     options
		which = flag.String("systems", "", "comma-separated brokers to measure, in the order of the first round (default: depends on -mode)")
		work  = flag.String("workloads", "", "comma-separated workloads to run, in order from a to m (default: depends on -mode)")
		mode  = flag.String("mode", "compare", "compare, ratios, serial, java, protocols, growth, isolation, monitors, mqtt, amqp, idle, slow-disk or soak")
		out   = flag.String("out", "", "also write the tables to this file")
		pgo   = flag.String("pgo", "", "after the run, merge the directory of -profiles into this file")
	)
	flag.StringVar(&bodyKind, "body", "text", "content of message bodies: text (JSON records) or noise (incompressible bytes)")
	flag.StringVar(&o.of, "of", "size,connections,depth", "comma-separated parameters to vary in mode growth")
	flag.StringVar(&o.chart, "chart", "", "in mode compare, also write an SVG bar chart of the rates to this file")
	flag.IntVar(&o.deep, "deep", 1_000_000, "size of the backlog in mode growth")
	flag.StringVar(&profiles, "profiles", "", "write CPU profiles of Quorate's nodes to this directory, one per role and workload")
	flag.IntVar(&o.rounds, "rounds", 3, "number of times to repeat each measurement")
	flag.IntVar(&o.load.size, "size", 1024, "size of a message body in bytes")
	flag.DurationVar(&o.load.time, "time", 3*time.Second, "how long each workload sends")
	flag.IntVar(&o.load.depth, "depth", 100_000, "number of messages that workload d and mode soak drain")
	flag.IntVar(&o.load.rate, "rate", 0, "messages per second in the end-to-end workloads, the same for all brokers (default: as many as possible)")
	flag.DurationVar(&o.load.limit, "limit", 15*time.Second, "time limit for filling a queue, for draining it, and for waiting for a missing message")
	flag.IntVar(&o.load.queues, "queues", 1000, "number of queues in workload f")
	flag.IntVar(&o.load.subscribers, "subscribers", 100, "number of durable subscribers in workload e")
	flag.IntVar(&o.load.clients, "clients", 10_000, "number of connections in mode idle")
	flag.Parse()
	o.load.profile = profiles != ""
	if *work == "" {
		if *work = map[string]string{"mqtt": "e,g", "amqp": "a,b,c", "java": "h,i,j", "ratios": "a,b,c,h,k", "serial": "a,c,h"}[*mode]; *work == "" {
			*work = "a,b,c,d,e,f,h,i,j,k,l"
		}
	}
	o.systems, o.workloads = []string{"quorate"}, strings.Split(*work, ",")
	switch {
	case *which != "":
		o.systems = strings.Split(*which, ",")
	case *mode == "compare":
		o.systems = []string{"quorate", "nats", "nats-default", "rabbitmq", "activemq"}
	case *mode == "ratios":
		o.systems = []string{"quorate", "other", boundID, "nats", "nats-default", "amqp", "other-amqp"}
	case *mode == "java":
		o.systems = []string{"java", "other-java", "activemq-java"}
	case *mode == "protocols":
		o.systems = []string{"stomp", "openwire", "activemq-openwire"}
	case *mode == "mqtt":
		o.systems = []string{"mqtt", "mosquitto"}
	case *mode == "amqp":
		o.systems = []string{"amqp", "rabbitmq-amqp", "artemis-amqp"}
	}
	if *pgo != "" && profiles == "" {
		log.Fatal("-pgo needs -profiles")
	}
	err := run(*mode, o, *out)
	if err == nil && *pgo != "" {
		err = mergeProfiles(profiles, *pgo)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// checkOutputs makes sure that the chart and the profiles can be written before a long run starts.
func checkOutputs(mode, chart string) error {
	if profiles != "" {
		if err := os.MkdirAll(profiles, 0o755); err != nil {
			return err
		}
	}
	if chart == "" {
		return nil
	}
	if mode != "compare" {
		return fmt.Errorf("-chart needs mode compare, not %s", mode)
	}
	file, err := os.OpenFile(chart, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return file.Close()
}

// run runs the given mode in a temporary directory and removes the directory afterwards.
func run(mode string, o options, out string) error {
	modes := map[string]func(dir string, o options, w io.Writer) error{"compare": compare, "ratios": ratios, "serial": serial, "java": compare, "protocols": compare, "mqtt": compare, "amqp": compare, "idle": idle, "growth": growth, "isolation": isolation, "monitors": monitors, "slow-disk": slowDisk, "soak": soak}
	f := modes[mode]
	if f == nil {
		return fmt.Errorf("mode %q is not one of compare, ratios, serial, java, protocols, growth, isolation, monitors, mqtt, amqp, idle, slow-disk, soak", mode)
	}
	if bodyKind != "text" && bodyKind != "noise" {
		return fmt.Errorf("body %q is not one of text, noise", bodyKind)
	}
	if err := o.check(); err != nil {
		return err
	}
	if err := checkOutputs(mode, o.chart); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "quorate-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var w io.Writer = os.Stdout
	if out != "" {
		file, err := os.Create(out)
		if err != nil {
			return err
		}
		defer file.Close()
		w = io.MultiWriter(w, file)
	}
	return f(dir, o, w)
}
