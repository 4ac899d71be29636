package world

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/test/sim/internal/workload"
)

const (
	configFile = "/conf/activemq.xml"
	storeDir   = "/data"
)

// sources returns the command line and the environment of the host's node.
func (h *host) sources() config.Sources {
	w := h.w
	flags := map[string]string{"data": "/var", "store": storeDir, "socket": h.socket(), "console": "off", "memory": "1gb", "hostname": h.ip()}
	if h != w.remote {
		flags["bind"], flags["self"], flags["peers"] = h.address(), h.address(), strings.Join(each(w.hosts, (*host).address), ",")
		flags["replicas"] = fmt.Sprint(w.nodes)
		if w.edges {
			flags["clients"], flags["drain-delay"] = "all", "100ms"
		}
	}
	src := config.Sources{File: configFile, Flags: flags}
	if w.hasToken() {
		src.Environ = []string{"QUORATE_SECURITY_TOKEN=the secret of the simulation"}
	}
	return src
}

// configuration returns the host's activemq.xml.
func (h *host) configuration() string {
	w := h.w
	name, bridge := "cluster", ""
	url := func(h *host) string { return "tcp://" + h.ip() + ":61616" }
	if h == w.remote {
		if name = "remote"; w.bridge == bridgeFromRemote {
			bridge = "masterslave:(" + strings.Join(each(w.hosts, url), ",") + ")"
		}
	} else if w.bridge == bridgeFromCluster {
		bridge = "static:(" + url(w.remote) + ")"
	}
	if bridge != "" {
		bridge = fmt.Sprintf(`<networkConnectors><networkConnector name="bridge" duplex="true" uri="%s?maxReconnectDelay=2000">
  <dynamicallyIncludedDestinations><queue physicalName="bridged.>"/></dynamicallyIncludedDestinations>
</networkConnector></networkConnectors>`, bridge)
	}
	return fmt.Sprintf(`<broker xmlns="http://activemq.apache.org/schema/core" brokerName=%q schedulerSupport="true">%s%s
<transportConnectors>
  <transportConnector name="openwire" uri="tcp://0.0.0.0:61616" allowLinkStealing="%[4]v"/>
  <transportConnector name="stomp" uri="stomp://0.0.0.0:61613" allowLinkStealing="%[4]v"/>
  <transportConnector name="amqp" uri="amqp://0.0.0.0:5672" allowLinkStealing="%[4]v"/>
  <transportConnector name="mqtt" uri="mqtt://0.0.0.0:1883"/>
</transportConnectors></broker>`, name, workload.Policies(w.window), bridge, w.stealing)
}

func each(hosts []*host, text func(*host) string) (all []string) {
	for _, h := range hosts {
		all = append(all, text(h))
	}
	return all
}
