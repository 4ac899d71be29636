package jolokia_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/jolokia"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/station"
)

// zabbixTemplate returns the text of deploy/monitoring/zabbix.yaml and the template's Jolokia
// request with the default macros.
func zabbixTemplate(t *testing.T) (text, request string) {
	t.Helper()
	data, err := os.ReadFile("../../../deploy/monitoring/zabbix.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Export struct {
			Templates []struct {
				Macros []struct{ Macro, Value string }
				Items  []struct {
					Parameters []struct{ Name, Value string }
				}
			}
		} `yaml:"zabbix_export"`
	}
	if err := yaml.Unmarshal(data, &file); err != nil {
		t.Fatal(err)
	}
	template := file.Export.Templates[0]
	for _, p := range template.Items[0].Parameters {
		if p.Name == "request" {
			request = p.Value
		}
	}
	for _, m := range template.Macros {
		request = strings.ReplaceAll(request, m.Macro, m.Value)
	}
	return string(data), request
}

// TestZabbixTemplate makes the template's request as a monitor, and looks for each attribute that
// an item reads. make suite NAME=monitoring runs a real Zabbix.
func TestZabbixTemplate(t *testing.T) {
	text, request := zabbixTemplate(t)
	s := station.New(t, master.Config{Name: "localhost"})
	server := httptest.NewServer(s.As(model.User{Name: "monitor", Role: model.Monitor}, jolokia.Handler()))
	defer server.Close()
	s.Send(t, "orders", "1")
	if err := s.Broker.Create(t.Context(), message.Destination{Kind: message.Topic, Name: "news"}); err != nil {
		t.Fatal(err)
	}
	var responses []struct {
		Status int
		Value  map[string]map[string]any
	}
	poll := func() {
		responses = nil
		if err := json.Unmarshal(ask(t, server.URL+"/api/jolokia", request), &responses); err != nil || len(responses) != 2 {
			t.Fatalf("got %+v, %v", responses, err)
		}
	}
	poll()
	for i, c := range []struct {
		path         string
		items, beans int
	}{{`\$\.broker\.(\w+)`, 12, 1}, {`\$\.destinations\['\{#ID\}'\]\.(\w+)`, 7, 2}} {
		items := regexp.MustCompile(c.path).FindAllStringSubmatch(text, -1)
		if len(items) != c.items || len(responses[i].Value) != c.beans {
			t.Errorf("%s: %d items and %d MBeans, want %d and %d", c.path, len(items), len(responses[i].Value), c.items, c.beans)
		}
		for name, attributes := range responses[i].Value {
			for _, item := range items {
				if _, isNumber := attributes[item[1]].(float64); !isNumber && (item[1] != "BrokerVersion" || attributes[item[1]] == nil) {
					t.Errorf("%s has %s = %v", name, item[1], attributes[item[1]])
				}
			}
		}
	}
	const self = "org.apache.activemq:brokerName=localhost,type=Broker"
	if got := responses[0].Value[self]; got["Slave"] != false || got["TotalEnqueueCount"] != 1.0 {
		t.Errorf("the master has %v", got)
	}
	s.Demote()
	if poll(); responses[0].Value[self]["Slave"] != true || responses[1].Status != 404 {
		t.Errorf("a slave has %+v", responses)
	}
}
