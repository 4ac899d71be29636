package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quorate/quorate/internal/testkit/proc"
)

const (
	kafkaVersion   = "4.4.0"
	kafkaBatchSize = 8 << 20 // bytes; a batch can hold a producer's whole window of large messages
	kafkaTimeout   = time.Minute

	// kafkaWarmUpRun is how long one run of the warm-up sends. A shorter run would spend most of its time on
	// its topics and groups.
	kafkaWarmUpRun = 5 * time.Second
)

// kafkaWorkloads are the workloads that Kafka runs. The others need features that the benchmark's client
// lacks, or would measure the time in which a consumer joins its group.
var kafkaWorkloads = []string{"a", "b", "c", "h", "k", "l", "m"}

const errNotOnKafka = unsupportedError("not in the benchmark's Kafka client")

// kafkaSettings are the settings that all nodes share.
const kafkaSettings = `
process.roles=broker,controller
controller.listener.names=CONTROLLER
min.insync.replicas=2
auto.create.topics.enable=false

# The kernel sizes the sockets' buffers, because Kafka's small defaults slow large batches down.
socket.send.buffer.bytes=-1
socket.receive.buffer.bytes=-1
replica.socket.receive.buffer.bytes=-1

# New topics and groups are ready soon, and deleted topics disappear soon.
offsets.topic.num.partitions=3
share.coordinator.state.topic.num.partitions=3
group.share.min.heartbeat.interval.ms=250
group.share.heartbeat.interval.ms=250
group.share.assignment.interval.ms=0
replica.fetch.backoff.ms=50
log.initial.task.delay.ms=100
log.segment.delete.delay.ms=100

# The nodes do not regard each other as failed after they were suspended.
broker.session.timeout.ms=86400000
controller.quorum.fetch.timeout.ms=86400000
replica.lag.time.max.ms=86400000
`

// kafka is Kafka with three replicas of each queue. A queue is a topic with one partition and one share
// group. Kafka either flushes each batch before it confirms, or leaves that to the kernel (the default).
type kafka struct {
	*kafkaCluster
	syncAlways bool
}

// A kafkaCluster is three nodes that are both brokers and controllers.
type kafkaCluster struct {
	processes
	dir       string
	addrs     []string
	admin     *kgo.Client
	launchErr error
	warmth    string // says how the warm-up ended; empty before the warm-up

	mu         sync.Mutex
	generation int      // part of each topic's name, so that every run has new topics and groups
	topics     []string // of this generation
}

// sharedKafka serves both Kafka systems in all rounds, because its JVMs need minutes to warm up. It is
// suspended while other systems run.
var sharedKafka kafkaCluster

func (k *kafka) Name() string {
	if k.syncAlways {
		return "Kafka R3, always synced"
	}
	return "Kafka R3, default sync"
}

// Start launches the cluster beside dir, or resumes it.
func (k *kafka) Start(dir string) error {
	if k.dir == "" {
		k.dir = filepath.Join(filepath.Dir(dir), "kafka")
		k.launchErr = k.launch()
	}
	if k.launchErr != nil {
		return k.launchErr
	}
	return k.signal(syscall.SIGCONT)
}

// Stop suspends the cluster, so that it uses no processor time.
func (k *kafka) Stop() {
	if err := k.signal(syscall.SIGSTOP); err != nil {
		log.Printf("suspend Kafka: %v", err)
	}
}

func (c *kafkaCluster) signal(s syscall.Signal) (err error) {
	for _, pid := range c.Pids() {
		err = errors.Join(err, syscall.Kill(pid, s))
	}
	return err
}

// Stop ends the cluster.
func (c *kafkaCluster) Stop() {
	if c.admin != nil {
		c.admin.Close()
	}
	c.processes.Stop()
}

// kafkaClassPath installs Kafka if necessary, and returns its class path.
func kafkaClassPath() (string, error) {
	root, err := proc.Root()
	if err != nil {
		return "", err
	}
	jars := filepath.Join(root, ".cache", "kafka", kafkaVersion)
	if _, err := os.Stat(jars); err == nil {
		return jars + "/*", nil
	}
	err = runCommand("mvn", "-q", "-B", "-f", filepath.Join(root, "test", "bench", "kafka", "pom.xml"), "-Dkafka="+kafkaVersion,
		"-DoutputDirectory="+jars+".new", "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies")
	if err != nil {
		return "", notInstalledError(fmt.Sprintf("cannot install Kafka; it needs a JDK and Maven: %v", err))
	}
	return jars + "/*", os.Rename(jars+".new", jars)
}

func (c *kafkaCluster) launch() error {
	classPath, err := kafkaClassPath()
	if err != nil {
		return err
	}
	ports, err := proc.Ports(6)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.dir, 0o755); err != nil {
		return err
	}
	// The parallel collector needs less processor time than the default one, and the nodes share their cores.
	java := []string{"java", "-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-Djava.net.preferIPv4Stack=true",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classPath}
	node := func(i int) string { return filepath.Join(c.dir, fmt.Sprintf("n%d", i)) }
	err = parallel(3, func(i int) error {
		conf := fmt.Sprintf(`node.id=%d
log.dirs=%s
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d
controller.quorum.voters=0@127.0.0.1:%d,1@127.0.0.1:%d,2@127.0.0.1:%d
message.max.bytes=%[8]d
replica.fetch.max.bytes=%[8]d
`, i, node(i), ports[3+i], ports[i], ports[0], ports[1], ports[2], kafkaBatchSize)
		if err := os.WriteFile(node(i)+".properties", []byte(conf+kafkaSettings), 0o644); err != nil {
			return err
		}
		return runCommand(slices.Concat(java, []string{"-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool",
			"format", "-t", "QuorateBenchmarkKafkaA", "-c", node(i) + ".properties"})...)
	})
	if err != nil {
		return err
	}
	for i := range 3 {
		c.addrs = append(c.addrs, fmt.Sprintf("127.0.0.1:%d", ports[3+i]))
		if err := c.start(node(i)+".log", nil, slices.Concat(java, []string{"kafka.Kafka", node(i) + ".properties"})...); err != nil {
			return err
		}
	}
	for _, addr := range c.addrs { // a node opens this port after it has joined the cluster
		if err := waitPort(addr, startTimeout); err != nil {
			return err
		}
	}
	c.admin, err = c.dial()
	return err
}

func (c *kafkaCluster) dial(opts ...kgo.Opt) (*kgo.Client, error) {
	// A client asks again soon if a node does not know a new topic yet.
	return kgo.NewClient(append(opts, kgo.SeedBrokers(c.addrs...), kgo.MetadataMinAge(50*time.Millisecond), kgo.DisableClientMetrics())...)
}

// topic returns the name of a queue's topic and share group, and creates them if necessary.
func (k *kafka) topic(ctx context.Context, queue string) (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	name := fmt.Sprintf("run%d-%s", k.generation, queue)
	if slices.Contains(k.topics, name) {
		return name, nil
	}
	// The group is configured first, so that every node that knows the topic also knows the setting.
	configure := kmsg.NewPtrIncrementalAlterConfigsRequest()
	configure.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}
	configured, err := configure.RequestWith(ctx, k.admin)
	if err == nil {
		err = kerr.ErrorForCode(configured.Resources[0].ErrorCode)
	}
	if err != nil {
		return "", fmt.Errorf("configure the group %s: %w", name, err)
	}
	leader := int32(k.generation + len(k.topics)) // the nodes lead in turn
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{leader % 3, (leader + 1) % 3, (leader + 2) % 3}}}}
	if k.syncAlways {
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.messages", Value: new("1")}}
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	created, err := create.RequestWith(ctx, k.admin)
	if err == nil {
		err = kerr.ErrorForCode(created.Topics[0].ErrorCode)
	}
	if err != nil {
		return "", fmt.Errorf("create the topic %s: %w", name, err)
	}
	k.topics = append(k.topics, name)
	return name, nil
}

// deleteTopics returns when the topics' files are gone, so that the kernel does not write them to the disk
// during a later measurement.
func (c *kafkaCluster) deleteTopics() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), kafkaTimeout)
	defer cancel()
	request := kmsg.NewPtrDeleteTopicsRequest()
	for _, name := range c.topics {
		request.Topics = append(request.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	pattern := filepath.Join(c.dir, "n?", fmt.Sprintf("run%d-*", c.generation))
	c.generation, c.topics = c.generation+1, nil
	if _, err := request.RequestWith(ctx, c.admin); err != nil {
		return fmt.Errorf("delete the topics: %w", err)
	}
	for ; ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
		if left, err := filepath.Glob(pattern); len(left) == 0 {
			return err
		}
	}
	return fmt.Errorf("the topics still exist %v after their deletion", kafkaTimeout)
}

// run runs a workload on new topics.
func (k *kafka) run(w workload, l load) ([]result, error) {
	if !slices.Contains(kafkaWorkloads, w.name) {
		return nil, errNotOnKafka
	}
	rs, err := w.run(k, l)
	for i := range rs {
		rs[i].note = k.warmth
	}
	return rs, errors.Join(err, k.deleteTopics())
}

// warmUp repeats the workloads until their rates stop rising, or for l.kafkaWarmUp. Its passes over the
// workloads alternate between the two systems. Only the first call has an effect.
func (c *kafkaCluster) warmUp(names []string, l load) {
	if c.warmth != "" {
		return
	}
	l.time, l.rate = kafkaWarmUpRun, 0
	// A single run can be slow by chance, so each workload must fail to rise twice on each system.
	began, rates := time.Now(), plateau{length: 4 * len(names), best: map[string]float64{}}
	for i := 0; !rates.reached() && time.Since(began) < l.kafkaWarmUp; i++ {
		k, name := &kafka{c, i/len(names)%2 == 1}, names[i%len(names)]
		title := k.Name() + " " + name
		rs, err := runWorkload(k, name, l)
		if err != nil { // the measurement reports a failure that remains
			log.Printf("    warm-up of %s: %v", title, err)
			rates.add(title, 0)
			continue
		}
		log.Printf("    warm-up of %s: %.0f/s", title, rs[0].rate)
		rates.add(title, rs[0].rate)
	}
	took := time.Since(began).Round(time.Second)
	c.warmth = fmt.Sprintf("Kafka warmed up for %v, until its rates stopped rising.", took)
	if !rates.reached() {
		c.warmth = fmt.Sprintf("The limit -kafka-warm-up ended Kafka's warm-up after %v, so its rates may be too low.", took)
	}
	log.Print("  ", c.warmth)
}

// A plateau detects that the rates of several kinds of runs have stopped rising.
type plateau struct {
	length int                // consecutive runs without a rise that form a plateau
	best   map[string]float64 // of each kind, as of its last rise
	flat   int                // runs since the last rise
}

// add records a run. Its rate is a rise if it exceeds the best rate of its kind by more than 5 %.
func (p *plateau) add(kind string, rate float64) {
	if p.flat++; rate > 1.05*p.best[kind] {
		p.best[kind], p.flat = rate, 0
	}
}

func (p *plateau) reached() bool { return p.flat >= p.length }
