package test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

const chartDir = "../deploy/helm/quorate"

// TestChartWithSeveralClusters installs two clusters on a real Kubernetes API server. No Service or
// disruption budget may select a pod of the other cluster.
func TestChartWithSeveralClusters(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 10*time.Minute)
	k := startKubernetes(ctx, t, tools, hosts.New(t, 1).Bridge)
	k.run("helm", "install", "mq", chartDir, "--set", "users.ann=secret,securityToken=shared,clusters[0].name=orders",
		"--set", "clusters[1].name=billing,clusters[1].clients=all,clusters[1].replicas=5,clusters[1].preferredPod=4")
	k.until(ctx, "the pods are not created", func() (bool, string) {
		names := k.run("kubectl", "get", "pods", "-o", "name")
		return strings.Count(names, "pod/") == 8, names
	})
	tokens := map[string]bool{"shared": true}
	for cluster, want := range map[string]struct{ pods, containers, preferred int }{"orders": {3, 2, 0}, "billing": {5, 1, 4}} {
		name := "mq-quorate-" + cluster
		var budget struct {
			Spec struct {
				Selector struct{ MatchLabels map[string]string }
			}
		}
		var clients, nodes struct {
			Spec struct{ Selector map[string]string }
		}
		k.get(&budget, "poddisruptionbudget", name)
		k.get(&clients, "service", name)
		k.get(&nodes, "service", name+"-nodes")
		delete(clients.Spec.Selector, "quorate-role") // no sidecar runs that would set it
		for _, selector := range []map[string]string{budget.Spec.Selector.MatchLabels, clients.Spec.Selector, nodes.Spec.Selector} {
			var terms []string
			for label, value := range selector {
				terms = append(terms, label+"="+value)
			}
			pods := k.run("kubectl", "get", "pods", "-o", "name", "-l", strings.Join(terms, ","))
			if strings.Count(pods, "pod/") != want.pods || strings.Count(pods, "pod/"+name) != want.pods {
				t.Errorf("%s: %v selects %s", cluster, selector, pods)
			}
		}

		var pod struct{ Spec podSpec }
		var conf struct{ Data map[string]string }
		var secret struct{ Data map[string][]byte }
		k.get(&pod, "pod", name+"-1")
		k.get(&conf, "configmap", name)
		k.get(&secret, "secret", name+"-token")
		var env []string
		for _, e := range pod.Spec.Containers[0].Env {
			env = append(env, e.Name+"="+e.Value+e.ValueFrom.SecretKeyRef.Name)
		}
		preferred := fmt.Sprintf("%s-%d.%s-nodes.default.svc:61619", name, want.preferred, name)
		if len(pod.Spec.Containers) != want.containers || !slices.Contains(env, "QUORATE_PREFERRED="+preferred) || !slices.Contains(env, "QUORATE_SECURITY_TOKEN="+name+"-token") {
			t.Errorf("%s: %d containers with the environment %v", cluster, len(pod.Spec.Containers), env)
		}
		if xml := conf.Data["activemq.xml"]; !strings.Contains(xml, `brokerName="mq-`+cluster+`"`) || !strings.Contains(xml, preferred) {
			t.Errorf("%s: %s", cluster, xml)
		}
		tokens[string(secret.Data["token"])] = true
	}
	if len(tokens) != 3 {
		t.Error("the clusters do not have tokens of their own")
	}

	for _, values := range []string{"replicas=3", "clusters[0].name=orders", "clusters[0].name=orders,clusters[1].name=renamed"} {
		if out, err := k.try("helm", "upgrade", "mq", chartDir, "--set", values); err == nil || !strings.Contains(fmt.Sprint(err, string(out)), "would remove the running cluster mq-quorate-billing") {
			t.Errorf("an upgrade with only %s: %v: %s", values, err, out)
		}
	}
	k.run("kubectl", "delete", "statefulset", "mq-quorate-billing")
	k.run("helm", "upgrade", "mq", chartDir, "--set", "clusters[0].name=orders")

	k.run("helm", "install", "single", chartDir)
	if out, err := k.try("helm", "upgrade", "single", chartDir, "--set", "clusters[0].name=a"); err == nil || !strings.Contains(fmt.Sprint(err, string(out)), "would remove the running cluster") {
		t.Errorf("an upgrade from one cluster to several: %v: %s", err, out)
	}
}

func TestChartRefusesInvalidClusters(t *testing.T) {
	helm := filepath.Join(monitoringTools(t), "helm")
	for values, want := range map[string]string{
		`[{"name": "a"}, {"name": "a"}]`:                       "used twice",
		`[{"name": "a"}, {"name": "b", "brokerName": "mq-a"}]`: "the same brokerName",
		`[{"name": "a-nodes"}]`:                                "reserved",
		`[{"name": "` + strings.Repeat("a", 42) + `"}]`:        "longer than 52",
		`[{"name": "a", "preferredPod": 3}]`:                   "its pods are 0 to 2",
		`[{"name": "A"}]`:                                      "schema",
		`[{"name": "a", "replicas": 2}]`:                       "schema",
	} {
		out, err := exec.CommandContext(t.Context(), helm, "template", "mq", chartDir, "--set-json", "clusters="+values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %.300s", values, err, out)
		}
	}
}
