package combination

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// An activeMQ is a real ActiveMQ broker inside the Java program Brokers. It cannot be killed
// separately, so every event restarts it.
type activeMQ struct {
	runner    *Runner
	jvm       *jvm
	name, dir string
	ports     []string
}

func newActiveMQ(r *Runner, name, dir string) (*activeMQ, error) {
	j, err := r.activeMQs()
	if err != nil {
		return nil, err
	}
	ports, err := r.ports.take(1)
	// Broker names must be unique within a JVM.
	return &activeMQ{r, j, name + j.newName(), filepath.Join(dir, name), ports}, err
}

func (a *activeMQ) addrs() []string { return a.ports }

func (a *activeMQ) start(ctx context.Context, elements string) error {
	elements += fmt.Sprintf(`<persistenceAdapter><kahaDB directory="%s/kahadb" journalMaxFileLength="1mb"/></persistenceAdapter>`, a.dir)
	// Without the transformer, clients of other protocols get AMQP messages in their encoded form.
	file := brokerFile(a.name, a.dir, a.ports[0]+"?transport.transformer=jms", `useJmx="false" useShutdownHook="false" start="false"`, elements)
	if err := os.WriteFile(a.dir+".xml", file, 0o644); err != nil {
		return err
	}
	return a.restart(ctx, "restart")
}

func (a *activeMQ) restart(ctx context.Context, _ string) error {
	_, err := a.jvm.call(ctx, "start", a.name, a.dir+".xml")
	return err
}

func (a *activeMQ) pending(ctx context.Context) (map[string]int, error) {
	reply, err := a.jvm.call(ctx, "pending", a.name)
	counts := map[string]int{}
	for item := range strings.SplitSeq(reply, "\t") {
		if count, name, ok := strings.Cut(item, " "); ok && err == nil {
			counts[name], err = strconv.Atoi(count)
		}
	}
	return counts, err
}

// stop stops the broker and returns its port to the pool. If the broker does not stop, the port is
// not reused.
func (a *activeMQ) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := a.jvm.call(ctx, "stop", a.name); err == nil {
		a.runner.ports.release(a.ports)
	}
}
