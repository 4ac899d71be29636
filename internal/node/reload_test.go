package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/ca"
)

// A reloadedNode is a node whose configuration file a test rewrites.
type reloadedNode struct {
	*testNode
	file       string
	brokerName string
	address    string // for OpenWire and STOMP
}

// xml returns a configuration file. attributes and elements are added to <broker>.
func (n *reloadedNode) xml(attributes, elements string) []byte {
	return fmt.Appendf(nil, `<broker brokerName=%q %s>%s<transportConnectors><transportConnector name="all" uri="auto://%s"/></transportConnectors></broker>`,
		n.brokerName, attributes, elements, n.address)
}

// write replaces the file.
func (n *reloadedNode) write(attributes, elements string) {
	n.t.Helper()
	if err := os.WriteFile(n.file+".new", n.xml(attributes, elements), 0o600); err != nil {
		n.t.Fatal(err)
	}
	if err := os.Rename(n.file+".new", n.file); err != nil {
		n.t.Fatal(err)
	}
}

func (n *reloadedNode) tryReload() (d console.ConfigDiff, err error) {
	err = n.admin.Ask(n.t.Context(), http.MethodPost, "/api/v1/configuration/reload", nil, &d)
	return d, err
}

func (n *reloadedNode) reloadWith(elements string) {
	n.t.Helper()
	n.write("", elements)
	if _, err := n.tryReload(); err != nil {
		n.t.Fatal(err)
	}
}

// runReloaded starts the nodes of one broker with the given elements. The first is the master.
func runReloaded(t *testing.T, name string, replicas int, elements string) []*reloadedNode {
	t.Helper()
	peers := freeAddresses(t, replicas)
	var all []*reloadedNode
	for i, address := range freeAddresses(t, replicas) {
		n := &reloadedNode{brokerName: name, address: address}
		n.file = ca.File(t, t.TempDir(), "broker.xml", n.xml("", elements))
		sources := config.Sources{File: n.file, Flags: map[string]string{"data": t.TempDir(), "console": "off"}}
		if replicas > 1 {
			sources.Flags["bind"], sources.Flags["peers"] = peers[i], strings.Join(peers, ",")
		}
		n.testNode = runNode(t, World{}, sources)
		all = append(all, n)
	}
	return byRole(all)
}

func dialReloaded(t *testing.T, scheme string, all []*reloadedNode, id string) *client.Client {
	t.Helper()
	var urls []string
	for _, n := range all {
		urls = append(urls, fmt.Sprintf("%s://%s", scheme, n.address))
	}
	c, err := client.Dial(t.Context(), "failover:("+strings.Join(urls, ",")+")?maxReconnectDelay=20",
		client.Options{ClientID: id, DialTimeout: 2 * time.Minute, HeartBeat: [2]time.Duration{-1, -1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func policyXML(attributes string) string {
	return `<destinationPolicy><policyMap><policyEntries><policyEntry queue=">" ` + attributes + `/></policyEntries></policyMap></destinationPolicy>`
}

// bridgeXML returns a networkConnector to far that always forwards the given destination element.
func bridgeXML(name string, far *reloadedNode, attributes, destination string) string {
	return fmt.Sprintf(`<networkConnector name=%q uri="static:(tcp://%s)?initialReconnectDelay=10&amp;maxReconnectDelay=50" staticBridge="true" %s>
		<staticallyIncludedDestinations>%s</staticallyIncludedDestinations></networkConnector>`, name, far.address, attributes, destination)
}

func networksXML(connectors ...string) string {
	return "<networkConnectors>" + strings.Join(connectors, "") + "</networkConnectors>"
}

// queueLimit returns maxQueueMessages of the queue q in the running broker.
func (n *reloadedNode) queueLimit() int64 {
	b, err := n.masterBroker()
	if err != nil {
		return -1
	}
	d, ok := b.Destination(message.Destination{Kind: message.Queue, Name: "q"})
	if !ok {
		return -1
	}
	return d.Policy.QueueMessages
}

const startupQueue = `<destinations><queue physicalName="q"/></destinations>`

func TestReloadAppliesAllOrNothing(t *testing.T) {
	t.Parallel()
	n := runReloaded(t, "a", 1, "")[0]
	n.reloadWith(startupQueue + policyXML(`maxQueueMessages="1"`))
	raised := startupQueue + policyXML(`maxQueueMessages="2"`)
	for want, file := range map[string][2]string{
		"messaging.schedulerSupport: true -> false": {`schedulerSupport="false"`, raised},
		"queue://q":  {"", startupQueue + policyXML(`maxQueueMessages="2" prioritizedMessages="true"`)},
		"broker.xml": {"", raised + "<unclosed>"},
		"refused": {"", raised + `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeQueue name="in"><forwardTo>
			<filteredDestination queue="out" selector="a = = 1"/></forwardTo></compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`},
	} {
		n.write(`logLevel="debug" `+file[0], file[1])
		if d, err := n.DiffConfig(); err == nil && !d.Restart {
			t.Errorf("%s: the diff shows no problem: %+v", want, d)
		}
		if _, err := n.tryReload(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if cfg, _ := n.RunningConfig(); n.queueLimit() != 1 || cfg.Log.Level != "info" || n.env.LogLevel.Level() != slog.LevelInfo {
			t.Errorf("%s: the refused reload has changed something", want)
		}
	}
	n.write(`logLevel="debug"`, startupQueue+policyXML(`maxQueueMessages="2" maxQueueMesages="3"`))
	if d, err := n.DiffConfig(); err != nil || len(d.Changes) != 2 || len(d.Warnings) != 1 || n.queueLimit() != 1 {
		t.Errorf("the diff is %+v, %v, and the limit is %d", d, err, n.queueLimit())
	}
	if _, err := n.tryReload(); err != nil || n.queueLimit() != 2 || n.env.LogLevel.Level() != slog.LevelDebug {
		t.Errorf("after the reload: %v, limit %d, level %v", err, n.queueLimit(), n.env.LogLevel)
	}
	eventually(t, "the audit log has all six reloads", func() bool {
		text, err := os.ReadFile(n.cfg.Audit.File)
		return err == nil && strings.Count(string(text), `"reload the configuration"`) == 6
	})
}

func TestReloadByRuntimeConfigurationPlugin(t *testing.T) {
	t.Parallel()
	const plugin = `<plugins><runtimeConfigurationPlugin checkPeriod="100"/></plugins>` + startupQueue
	n := runReloaded(t, "a", 1, "")[0]
	n.reloadWith(plugin)
	n.write("", plugin+"<unclosed>")
	eventually(t, "the failure is audited", func() bool {
		text, err := os.ReadFile(n.cfg.Audit.File)
		return err == nil && strings.Contains(string(text), "runtimeConfigurationPlugin")
	})
	n.write("", plugin+policyXML(`maxQueueMessages="7"`))
	eventually(t, "the policy applies", func() bool { return n.queueLimit() == 7 })
}

func TestReloadedSlaveAndMismatch(t *testing.T) {
	t.Parallel()
	all := runReloaded(t, "a", 3, startupQueue)
	master, slave := all[0], all[1]
	changed := startupQueue + policyXML(`maxQueueMessages="7"`)
	slave.reloadWith(changed)
	eventually(t, "the master warns about the slave alone", func() bool {
		st := master.Status()
		return fmt.Sprint(st.ConfigMismatches) == fmt.Sprintf("[{%s [destination policies]}]", slave.Status().Node) &&
			slices.ContainsFunc(st.Notes, func(note string) bool { return strings.HasSuffix(note, "behaviour: destination policies") })
	})
	promote(slave, all)
	eventually(t, "the promoted slave uses its new policy", func() bool { return slave.queueLimit() == 7 })
	for _, n := range all {
		n.reloadWith(changed)
	}
	eventually(t, "the warning ends", func() bool { return len(slave.Status().ConfigMismatches) == 0 })
}

func TestFingerprintsOfOtherVersions(t *testing.T) {
	for other, want := range map[string]string{"": "[]", "a=1": "[]", "a=1,b=2,new=3": "[]", "b=3": "[b]", "garbage,,=": "[]"} {
		if got := fmt.Sprint(differingParts("a=1,b=2", other)); got != want {
			t.Errorf("%q: got %s, want %s", other, got, want)
		}
	}
}

// Removing a bridge keeps the backlog of its durable subscription, and leaves the other bridge connected.
func TestReloadBridges(t *testing.T) {
	t.Parallel()
	far := runReloaded(t, "far", 1, "")
	kept := bridgeXML("kept", far[0], "", `<queue physicalName="q"/>`)
	both := networksXML(kept, bridgeXML("removed", far[0], "", `<topic physicalName="t?forceDurable=true"/>`))
	near := runReloaded(t, "near", 1, networksXML(kept))
	n := near[0]
	eventually(t, "the first bridge is connected", func() bool { b := n.Status().Bridges; return len(b) == 1 && b[0].Connected })
	since := n.Status().Bridges[0].Since
	sub, err := dialReloaded(t, "tcp", far, "reader").Subscribe(t.Context(), client.Spec{Destination: "/topic/t", Durable: "s"})
	if err != nil {
		t.Fatal(err)
	}
	n.reloadWith(both)
	b, err := n.masterBroker()
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the second bridge has subscribed", func() bool { return len(durables(b)) == 1 })
	n.reloadWith(networksXML(kept))
	if err := dialReloaded(t, "stomp", near, "").Send(t.Context(), &client.Message{Destination: "/topic/t", Persistent: true, Body: []byte("backlog")}); err != nil {
		t.Fatal(err)
	}
	if st := n.Status(); len(st.Bridges) != 1 {
		t.Fatalf("the bridges are %+v", st.Bridges)
	}
	n.reloadWith(both)
	if d, err := sub.Receive(t.Context()); err != nil || string(d.Body) != "backlog" {
		t.Fatalf("got %v, %v", d, err)
	}
	if now := n.Status().Bridges[0]; !now.Connected || !now.Since.Equal(since) {
		t.Errorf("the unchanged bridge was restarted: %+v", now)
	}
}

// The slave reads the configuration before it has the non-persistent messages, and applies it as the master.
func TestReloadAcrossAPromotionDropsNothing(t *testing.T) {
	t.Parallel()
	all := runReloaded(t, "a", 3, startupQueue)
	c, next := dialReloaded(t, "stomp", all[:1], ""), all[1]
	for _, persistent := range []string{"false", "false", "true"} {
		if err := c.Send(t.Context(), &client.Message{Destination: "/queue/q", Headers: []client.Header{{Name: "persistent", Value: persistent}}}); err != nil {
			t.Fatal(err)
		}
	}
	next.write("", startupQueue+policyXML(`maxQueueMessages="2" overflow="dropOldest"`))
	_, err := next.reloadIf(false, func() bool {
		if err := all[0].Transfer(t.Context(), next.name); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the next master serves", func() bool { return next.queueLimit() >= 0 })
		return true
	})
	if !errors.Is(err, errDrops) {
		t.Errorf("the reload returned %v, want errDrops", err)
	}
}
