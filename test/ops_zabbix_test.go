package test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestZabbix imports deploy/monitoring/zabbix.yaml into a real Zabbix. Every item must get a value
// and every trigger must be evaluated. The items must follow the master when the old master hangs.
func TestZabbix(t *testing.T) {
	monitoringTools(t)
	ctx := timeout(t, 5*time.Minute)
	z := startZabbix(ctx, t)
	c, consoles := withConsoles(t, proc.Setup{})
	master := c.Master(ctx)
	client, err := quorateclient.Dial(ctx, "stomp://"+c.Addrs()[slices.Index(c.Nodes, master)], patientOptions)
	if err != nil {
		t.Fatal(err)
	}
	const queue = `a b]'"\é{#x}$`
	for _, to := range []string{"/queue/" + queue, "/queue/" + queue, "/queue/ActiveMQ.DLQ", "/topic/news"} {
		if err := client.Send(ctx, &quorateclient.Message{Destination: to, Persistent: true}); err != nil {
			t.Fatal(err)
		}
	}
	_ = client.Close()
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, "http://"+consoles[n])
	}
	host := z.addCluster(map[string]string{"URLS": strings.Join(urls, ", "), "USER": "admin", "PASSWORD": "admin", "INTERVAL": "3", "TIMEOUT": "2s",
		"SIZE.WARN": "1", "BROKER.CONSUMERS.MIN": "0", "NO_DATA.TIME": "30s"})

	want := map[string]string{"Quorate: Master": "http://" + consoles[master], "Queue " + queue + ": Pending messages": "2", "Topic news: Consumers": "0"}
	for _, url := range urls {
		want["Node "+url+": Ready"] = "1"
	}
	z.until("all items have values", func() error { return z.checkItems(host, want) })
	problems := []string{"Queue " + queue + ": Too few consumers", "Queue " + queue + ": Too many pending messages",
		"Quorate: The master has changed or restarted", "Topic news: Too few consumers"}
	z.until("the triggers are evaluated", func() error { return z.checkProblems(host, problems) })

	if err := master.Pause(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = master.Resume() }()
	want["Node http://"+consoles[master]+": Ready"] = "0"
	z.until("the items follow the new master", func() error {
		var errs []error
		for _, n := range c.Others(master) {
			want["Quorate: Master"] = "http://" + consoles[n]
			err := z.checkItems(host, want)
			if err == nil {
				return nil
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	problems = append(problems, "Node http://"+consoles[master]+": Not ready")
	z.until("the old master is reported", func() error { return z.checkProblems(host, problems) })

	for _, n := range c.Others(master) {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		problems = append(problems, "Node http://"+consoles[n]+": Not ready")
	}
	z.until("the outage is reported", func() error { return z.checkProblems(host, append(problems, "Quorate: No master responds")) })
}

// addCluster imports the template, and returns the id of a new host with the template and macros.
func (z *zabbix) addCluster(macros map[string]string) string {
	z.t.Helper()
	type object = map[string]any
	template, err := os.ReadFile("../deploy/monitoring/zabbix.yaml")
	if err != nil {
		z.t.Fatal(err)
	}
	rules := object{}
	for _, kind := range []string{"groups", "templates", "items", "triggers", "discoveryRules"} {
		rules[kind] = object{"createMissing": true}
	}
	z.call("configuration.import", object{"format": "yaml", "rules": rules, "source": string(template)}, nil)
	var templates, groups, values []object
	z.call("template.get", object{"output": []string{"templateid"}, "filter": object{"host": "Quorate by HTTP"}}, &templates)
	z.call("hostgroup.get", object{"output": []string{"groupid"}, "filter": object{"name": "Linux servers"}}, &groups)
	for name, value := range macros {
		values = append(values, object{"macro": "{$QUORATE." + name + "}", "value": value})
	}
	// Without this change, the first discovery of the nodes could take ten minutes.
	var nodes []struct{ ItemID string }
	z.call("discoveryrule.get", object{"filter": object{"key_": "quorate.nodes"}}, &nodes)
	z.call("discoveryrule.update", object{"itemid": nodes[0].ItemID, "delay": "5s"}, nil)
	var created struct{ HostIDs []string }
	z.call("host.create", object{"host": "cluster", "groups": groups, "templates": templates, "macros": values}, &created)
	return created.HostIDs[0]
}

// checkItems returns an error unless all items have a value, and those in want have that value.
func (z *zabbix) checkItems(host string, want map[string]string) error {
	var items []struct{ Name, History, LastClock, LastValue, Error string }
	z.call("item.get", map[string]any{"hostids": host}, &items)
	var errs []error
	got := map[string]string{}
	for _, item := range items {
		if got[item.Name] = item.LastValue; item.Error != "" || item.LastClock == "0" && item.History != "0" {
			errs = append(errs, fmt.Errorf("%s has no value: %s", item.Name, item.Error))
		}
	}
	for name, value := range want {
		if got[name] != value {
			errs = append(errs, fmt.Errorf("%s is %q, want %q (error of the poll: %q)", name, got[name], value, got["Quorate: Error of the last poll"]))
		}
	}
	return errors.Join(errs...)
}

// checkProblems returns an error unless all triggers are evaluated, and exactly those in want fire.
func (z *zabbix) checkProblems(host string, want []string) error {
	var triggers []struct{ Description, Value, Error string }
	z.call("trigger.get", map[string]any{"hostids": host}, &triggers)
	var errs []error
	var got []string
	for _, trigger := range triggers {
		if trigger.Error != "" {
			errs = append(errs, fmt.Errorf("%s: %s", trigger.Description, trigger.Error))
		}
		if trigger.Value == "1" {
			got = append(got, trigger.Description)
		}
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		errs = append(errs, fmt.Errorf("the problems are %q, want %q", got, want))
	}
	return errors.Join(errs...)
}
