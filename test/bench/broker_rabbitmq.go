package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// rabbit is a cluster of three RabbitMQ nodes with quorum queues. It uses the release that
// scripts/brokers.sh installs, or else Debian's. Clients connect over AMQP or STOMP. STOMP receipts
// act as publisher confirms.
type rabbit struct {
	processes
	sbin, dir string
	version   string
	path      string // directory that contains erl
	ports     []int
	stomp     []string
	amqp      []string
	vmPids    []int
	declared  sync.Map // names of the declared queues
}

func (r *rabbit) Name() string { return "RabbitMQ " + r.version + " quorum queues" }

// find looks for an installation.
func (r *rabbit) find() error {
	cached, err := filepath.Abs("../../.cache/rabbitmq")
	if err != nil {
		return err
	}
	for _, at := range []struct{ lib, bin string }{{cached + "/lib/rabbitmq", cached + "/bin"}, {"/usr/lib/rabbitmq/lib/rabbitmq_server-*", "/usr/bin"}} {
		if found, err := filepath.Glob(at.lib + "/plugins/rabbit-[0-9]*"); err == nil && len(found) > 0 {
			r.version = strings.TrimPrefix(filepath.Base(found[0]), "rabbit-")
			r.sbin, r.path = filepath.Join(found[0], "../../sbin"), at.bin
			return nil
		}
	}
	return notInstalledError("not installed; scripts/brokers.sh fetches it")
}

func (r *rabbit) Start(dir string) error {
	err := r.find()
	if err != nil {
		return err
	}
	r.dir = dir
	if r.ports, err = proc.Ports(10); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, "home"), 0o700); err != nil {
		return err
	}
	// Start a private Erlang port mapper (epmd) that exits with the benchmark. A port mapper that
	// the nodes start themselves would keep running.
	if err := r.start(filepath.Join(dir, "epmd.log"), nil, filepath.Join(r.path, "epmd"), "-address", "127.0.0.1", "-port", fmt.Sprint(r.ports[9])); err != nil {
		return err
	}
	if err := waitPort(fmt.Sprintf("127.0.0.1:%d", r.ports[9]), 10*time.Second); err != nil {
		return err
	}
	for i := range 3 {
		if err := r.startNode(i); err != nil {
			return err
		}
		if i == 0 { // the first node creates the Erlang cookie that the others need
			if err := waitPort(r.stomp[0], startTimeout); err != nil {
				return err
			}
		}
	}
	for i := range 3 {
		if err := r.join(i); err != nil {
			return err
		}
	}
	return waitPort(r.stomp[2], startTimeout)
}

func (r *rabbit) node(i int) string { return filepath.Join(r.dir, fmt.Sprintf("n%d", i)) }

func (r *rabbit) env(i int) []string {
	d := r.node(i)
	return []string{"PATH=" + r.path + ":" + os.Getenv("PATH"), "HOME=" + filepath.Join(r.dir, "home"), fmt.Sprintf("RABBITMQ_NODENAME=bench%d@localhost", i),
		"RABBITMQ_MNESIA_BASE=" + d, "RABBITMQ_LOG_BASE=" + d, "RABBITMQ_PID_FILE=" + d + "/pid",
		"RABBITMQ_CONFIG_FILE=" + d + "/rabbitmq", "RABBITMQ_ENABLED_PLUGINS_FILE=" + d + "/plugins",
		fmt.Sprintf("RABBITMQ_DIST_PORT=%d", r.ports[3*i+2]), "ERL_EPMD_ADDRESS=127.0.0.1", fmt.Sprintf("ERL_EPMD_PORT=%d", r.ports[9]),
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}"}
}

func (r *rabbit) startNode(i int) error {
	d := r.node(i)
	if err := os.MkdirAll(d, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(d+"/plugins", []byte("[rabbitmq_stomp, rabbitmq_amqp1_0].\n"), 0o644); err != nil {
		return err
	}
	text := fmt.Sprintf("listeners.tcp.1 = 127.0.0.1:%d\nstomp.listeners.tcp.1 = 127.0.0.1:%d\n", r.ports[3*i], r.ports[3*i+1])
	if err := os.WriteFile(d+"/rabbitmq.conf", []byte(text), 0o644); err != nil {
		return err
	}
	r.stomp = append(r.stomp, fmt.Sprintf("127.0.0.1:%d", r.ports[3*i+1]))
	r.amqp = append(r.amqp, fmt.Sprintf("127.0.0.1:%d", r.ports[3*i]))
	return r.start(d+"/out.log", r.env(i), r.sbin+"/rabbitmq-server")
}

// join waits for node i to start and adds it to the first node's cluster.
func (r *rabbit) join(i int) error {
	if err := waitPort(r.stomp[i], startTimeout); err != nil {
		return err
	}
	b, err := os.ReadFile(filepath.Join(r.node(i), "pid"))
	if err != nil {
		return err
	}
	var pid int
	if _, err := fmt.Sscan(string(b), &pid); err != nil {
		return fmt.Errorf("pid of node %d: %w", i, err)
	}
	r.vmPids = append(r.vmPids, pid)
	if i == 0 {
		return nil
	}
	for _, words := range []string{"stop_app", "join_cluster bench0@localhost", "start_app"} {
		cmd := exec.Command(r.sbin+"/rabbitmqctl", strings.Fields(words)...)
		cmd.Env = append(os.Environ(), r.env(i)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("rabbitmqctl %s: %w: %s", words, err, out)
		}
	}
	return nil
}

// Pids returns the process ids of the Erlang VMs, not of the shells that started them.
func (r *rabbit) Pids() []int { return r.vmPids }

// Stop kills the Erlang VMs explicitly because they outlive their shells.
func (r *rabbit) Stop() {
	for _, pid := range r.vmPids {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	r.vmPids = nil
	r.processes.Stop()
}

const rabbitLogin = "login:guest\npasscode:guest\n"

// rabbitQueue holds the headers that select a quorum queue. Every frame that may create the queue
// needs them.
const rabbitQueue = "x-queue-type:quorum\ndurable:true\nauto-delete:false\n"

func (r *rabbit) Producer(to []destination, window, size int) (producer, error) {
	c, err := dialStomp(r.stomp[0], rabbitLogin)
	if err != nil {
		return nil, err
	}
	headers := rabbitQueue
	if to[0].topic {
		headers = ""
	}
	return c.producer(to, headers, window, size), nil
}

func (r *rabbit) Consumer(queues []string, prefetch int) (consumer, error) {
	c, err := dialStomp(r.stomp[0], rabbitLogin)
	if err != nil {
		return nil, err
	}
	return c, c.subscribe(queues, fmt.Sprintf("prefetch-count:%d\n%s", prefetch, rabbitQueue))
}

// address returns the AMQP address of an existing queue. RabbitMQ 4 prefers a different syntax from
// version 3.
func (r *rabbit) address(queue string) string {
	if strings.HasPrefix(r.version, "3.") {
		return "/amq/queue/" + queue
	}
	return "/queues/" + queue
}

// declare creates a quorum queue over STOMP, because an AMQP 1.0 address cannot specify the queue
// type.
func (r *rabbit) declare(queue string) error {
	if _, declared := r.declared.LoadOrStore(queue, true); declared {
		return nil
	}
	c, err := dialStomp(r.stomp[0], rabbitLogin)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.subscribe([]string{queue}, rabbitQueue); err != nil {
		return err
	}
	return c.disconnect()
}

func (r *rabbit) Subscriber(topic, name string, prefetch int) (consumer, error) {
	c, err := dialStomp(r.stomp[0], rabbitLogin)
	if err != nil {
		return nil, err
	}
	return c, c.subscribeDurable(topic, fmt.Sprintf("x-queue-name:%s\nprefetch-count:%d\n%s", name, prefetch, rabbitQueue))
}

func (r *rabbit) Transactional() (*client.Client, error) {
	return nil, unsupportedError("no atomic transactions")
}
