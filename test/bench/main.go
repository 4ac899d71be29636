// Command bench compares Quorate with other brokers on one machine. It interleaves the brokers
// round by round, so that drift in the machine's speed affects all of them. Every replicated broker
// runs three nodes with three copies of the data. Tables go to stdout and progress goes to stderr.
// All servers listen on loopback and exit with the benchmark.
//
//	go -C test/bench run . -rounds 3                     workloads (a) to (f) and (h) to (l)
//	go -C test/bench run . -mode wide                    the Java workloads and every protocol, worst ratio first
//	go -C test/bench run . -mode ratios                  ratios to NATS, Kafka and the disk, and between protocols
//	go -C test/bench run . -mode serial                  serial share of a master, and its limit on 16 cores
//	go -C test/bench run . -mode java                    ActiveMQ's Java client, on Quorate and ActiveMQ
//	go -C test/bench run . -mode protocols               overhead of OpenWire and STOMP
//	go -C test/bench run . -mode growth -of size         scaling by size, connections or depth
//	go -C test/bench run . -mode isolation               effect of one misbehaving client on others
//	go -C test/bench run . -mode monitors                overhead of open consoles and monitoring
//	go -C test/bench run . -mode mqtt                    MQTT QoS 1, compared with Mosquitto
//	go -C test/bench run . -mode amqp                    AMQP 1.0, compared with RabbitMQ and Artemis
//	go -C test/bench run . -mode idle                    memory per idle connection
//	go -C test/bench run . -mode slow-disk               time until a master with a slow disk is replaced
//	go -C test/bench run . -mode soak                    drift of one cluster over many rounds
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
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
	for _, size := range append([]int{o.load.size}, o.load.sizes...) {
		if size < 8 || size > poolSize {
			return fmt.Errorf("the size %d is not between 8 and %d", size, poolSize)
		}
	}
	if min(o.load.warmUp, o.load.kafkaWarmUp, settle) < 0 {
		return errors.New("-warm-up, -kafka-warm-up and -settle must not be negative")
	}
	if o.rounds < 1 || o.load.time <= 0 || o.load.limit <= 0 {
		return errors.New("-rounds, -time and -limit must be positive")
	}
	return nil
}

// setSizes parses the flag -sizes.
func (l *load) setSizes(list string) error {
	l.sizes = nil
	for word := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(word)
		if err != nil {
			return err
		}
		l.sizes = append(l.sizes, size)
	}
	return nil
}

func main() {
	log.SetFlags(0)
	runAsBoundNode()
	var (
		o     options
		which = flag.String("systems", "", "comma-separated brokers to measure, in the order of the first round (default: depends on -mode)")
		work  = flag.String("workloads", "", "comma-separated workloads to run: "+strings.Join(workloadNames(workloads), ", ")+" (default: depends on -mode)")
		mode  = flag.String("mode", "compare", "compare, wide, ratios, serial, java, protocols, growth, isolation, monitors, mqtt, amqp, idle, slow-disk or soak")
		out   = flag.String("out", "", "also write the tables to this file")
	)
	flag.StringVar(&bodyKind, "body", "text", "content of message bodies: text (JSON records) or noise (incompressible bytes)")
	flag.StringVar(&o.of, "of", "size,connections,depth", "comma-separated parameters to vary in mode growth")
	flag.StringVar(&o.chart, "chart", "", "in the modes compare and ratios, also write an SVG bar chart of the rates to this file")
	flag.StringVar(&otherName, "other-name", otherName, "name of the build in QUORATE_BENCH_BINARY in the tables and the chart")
	flag.IntVar(&o.deep, "deep", 1_000_000, "size of the backlog in mode growth")
	flag.StringVar(&profiles, "profiles", "", "write CPU profiles of Quorate's nodes to this directory, one per role and workload")
	flag.IntVar(&o.rounds, "rounds", 3, "number of times to repeat each measurement")
	flag.IntVar(&o.load.size, "size", 1024, "size of a message body in bytes")
	o.load.sizes = []int{100, 1 << 20}
	flag.Func("sizes", "comma-separated body sizes of the workloads stomp, openwire, amqp and mqtt, in bytes (default 100,1048576)", o.load.setSizes)
	flag.BoolVar(&withSyscalls, "syscalls", false, "count the system calls of Quorate's nodes, which slows them slightly; needs root")
	flag.DurationVar(&o.load.warmUp, "warm-up", 0, "how long each Java and protocol workload runs before its measurement (default: -time, but at most 20s)")
	flag.DurationVar(&o.load.kafkaWarmUp, "kafka-warm-up", 10*time.Minute, "time after which the warm-up of Kafka starts no further run")
	flag.DurationVar(&settle, "settle", settle, "how long to wait at most for a broker to become idle, before and after each measurement")
	flag.DurationVar(&o.load.time, "time", 3*time.Second, "how long each workload sends")
	flag.IntVar(&o.load.depth, "depth", 100_000, "number of messages that workload d and mode soak drain")
	flag.IntVar(&o.load.rate, "rate", 0, "messages per second in the end-to-end workloads, the same for all brokers (default: as many as possible)")
	flag.DurationVar(&o.load.limit, "limit", 15*time.Second, "time limit for filling a queue, for draining it, and for waiting for a missing message")
	flag.IntVar(&o.load.queues, "queues", 1000, "number of queues in workload f")
	flag.IntVar(&o.load.subscribers, "subscribers", 100, "number of durable subscribers in workload e")
	flag.IntVar(&o.load.clients, "clients", 10_000, "number of connections in mode idle")
	flag.Parse()
	o.load.profile = profiles != ""
	o.load.warmUp = cmp.Or(o.load.warmUp, min(o.load.time, 20*time.Second))
	*work = cmp.Or(*work, map[string]string{
		"mqtt": "e,g", "amqp": "a,b,c", "ratios": "a,b,c,h,k", "serial": "a,c,h",
		"java": strings.Join(workloadNames(javaWorkloads), ","), "wide": strings.Join(wideWorkloads(), ","),
	}[*mode], "a,b,c,d,e,f,h,i,j,k,l")
	o.systems, o.workloads = []string{"quorate"}, strings.Split(*work, ",")
	switch {
	case *which != "":
		o.systems = strings.Split(*which, ",")
	case *mode == "compare":
		o.systems = []string{"quorate", "nats", "nats-default", "rabbitmq", "activemq"}
	case *mode == "ratios":
		o.systems = []string{"quorate", "other", boundID, "nats", "nats-default", "kafka", "kafka-default", "amqp", "other-amqp"}
	case *mode == "wide":
		o.systems = []string{"quorate", "other", "activemq", "slave", "other-slave", "tls", "other-tls"}
	case *mode == "java":
		o.systems = []string{"quorate", "other", "activemq"}
	case *mode == "protocols":
		o.systems = []string{"stomp", "openwire", "activemq-openwire"}
	case *mode == "mqtt":
		o.systems = []string{"mqtt", "mosquitto"}
	case *mode == "amqp":
		o.systems = []string{"amqp", "rabbitmq-amqp", "artemis-amqp"}
	}
	if err := run(*mode, o, *out); err != nil {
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
	if mode != "compare" && mode != "ratios" {
		return fmt.Errorf("-chart needs mode compare or ratios, not %s", mode)
	}
	file, err := os.OpenFile(chart, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return file.Close()
}

// run runs the given mode in a temporary directory and removes the directory afterwards.
func run(mode string, o options, out string) error {
	modes := map[string]func(dir string, o options, w io.Writer) error{"compare": compare, "wide": wide, "ratios": ratios, "serial": serial, "java": compare, "protocols": compare, "mqtt": compare, "amqp": compare, "idle": idle, "growth": growth, "isolation": isolation, "monitors": monitors, "slow-disk": slowDisk, "soak": soak}
	f := modes[mode]
	if f == nil {
		return fmt.Errorf("mode %q is not one of compare, wide, ratios, serial, java, protocols, growth, isolation, monitors, mqtt, amqp, idle, slow-disk, soak", mode)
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
	defer sharedKafka.Stop()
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
