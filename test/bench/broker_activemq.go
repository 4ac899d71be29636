package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// activemqVersion is the release of ActiveMQ's broker and of its Java client.
const activemqVersion = "5.18.3"

// activemqClassPath installs ActiveMQ if necessary, and returns its class path.
var activemqClassPath = sync.OnceValues(func() (string, error) {
	root, err := proc.Root()
	if err != nil {
		return "", err
	}
	fetch := exec.Command(filepath.Join(root, "scripts", "beside.sh"))
	fetch.Env, fetch.Stderr = append(os.Environ(), "ACTIVEMQ="+activemqVersion), os.Stderr
	path, err := fetch.Output()
	if err != nil {
		return "", notInstalledError(fmt.Sprintf("scripts/beside.sh cannot install ActiveMQ; it needs a JDK and Maven: %v", err))
	}
	return strings.TrimSpace(string(path)), nil
})

// activemq is a single ActiveMQ Classic broker. It uses KahaDB and syncs every write (the default).
// It runs without replicas because this release has no replicated store.
type activemq struct {
	processes
	listeners map[protocol]string
}

func (a *activemq) Name() string { return "ActiveMQ, one node" }

func (a *activemq) addresses(p protocol) []string { return []string{a.listeners[p]} }

func (a *activemq) Start(dir string) error {
	classPath, err := activemqClassPath()
	if err != nil {
		return err
	}
	protocols := []protocol{openWire, amqp10, mqtt311, stomp}
	ports, err := proc.Ports(len(protocols))
	if err != nil {
		return err
	}
	a.listeners = map[protocol]string{}
	connectors := ""
	for i, p := range protocols {
		a.listeners[p] = fmt.Sprintf("127.0.0.1:%d", ports[i])
		connectors += fmt.Sprintf(`<transportConnector name="%[1]s" uri="%[1]s://%s"/>`, p, a.listeners[p])
	}
	xml := fmt.Sprintf(`<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" brokerName="bench" dataDirectory="%s/data">
    <persistenceAdapter><kahaDB directory="%s/kahadb"/></persistenceAdapter>
    <systemUsage><systemUsage><memoryUsage><memoryUsage percentOfJvmHeap="70"/></memoryUsage></systemUsage></systemUsage>
    <transportConnectors>%s</transportConnectors>
  </broker>
</beans>`, dir, dir, connectors)
	file := filepath.Join(dir, "activemq.xml")
	if err := os.WriteFile(file, []byte(xml), 0o644); err != nil {
		return err
	}
	// The heap and its share for messages are those of ActiveMQ's distribution.
	err = a.start(filepath.Join(dir, "out.log"), nil, "java", "-Xms1g", "-Xmx1g", "-Djava.net.preferIPv4Stack=true",
		"-cp", classPath, "Beside", "serve", file)
	if err != nil {
		return err
	}
	return waitPort(a.listeners[stomp], startTimeout) // the connectors start in order
}

func (a *activemq) Producer(to []destination, window, size int) (producer, error) {
	c, err := dialStomp(a.listeners[stomp], "")
	if err != nil {
		return nil, err
	}
	return c.producer(to, "", window, size), nil
}

func (a *activemq) Consumer(queues []string, prefetch int) (consumer, error) {
	c, err := dialStomp(a.listeners[stomp], "")
	if err != nil {
		return nil, err
	}
	return c, c.subscribe(queues, fmt.Sprintf("activemq.prefetchSize:%d\n", prefetch))
}

func (a *activemq) Subscriber(topic, name string, prefetch int) (consumer, error) {
	c, err := dialStomp(a.listeners[stomp], "client-id:"+name+"\n")
	if err != nil {
		return nil, err
	}
	return c, c.subscribeDurable(topic, fmt.Sprintf("activemq.subscriptionName:%s\nactivemq.prefetchSize:%d\n", name, prefetch))
}

func (a *activemq) Transactional() (*client.Client, error) {
	return dialClient(stomp, a.addresses(stomp), client.Options{})
}
