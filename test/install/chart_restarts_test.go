package install

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

// A release is an installed chart whose pods do not run. The test reports their state, as a kubelet would.
type release struct {
	*kubernetes
	upgrade program
}

// installReady installs three ready pods.
func installReady(t *testing.T, values string) release {
	tool(t, "kubernetes")
	k := startKubernetes(t, hosts.New(t, 1).Bridge)
	r := release{k, k.helm.with("upgrade", "--install", "quorate", chartDir, "--set", values)}
	r.upgrade.run()
	k.awaitPods(3)
	for i := range 3 {
		r.report(i, "True")
	}
	return r
}

func (r release) report(pod int, ready string) {
	r.kubectl.run("patch", fmt.Sprint("pod/quorate-", pod), "--subresource=status", "--type=merge", "-p",
		`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "`+ready+`"}]}}`)
}

func (r release) uid(pod int) string {
	return r.kubectl.run("get", fmt.Sprint("pod/quorate-", pod), "--ignore-not-found", "-o", "jsonpath={.metadata.uid}")
}

// replaces waits until the controller has replaced a pod after a change.
func (r release) replaces(pod int, change func()) {
	r.t.Helper()
	before := r.uid(pod)
	change()
	until(r.t, fmt.Sprint("the pod is not replaced: ", pod), func() (bool, string) {
		now := r.uid(pod)
		return now != "" && now != before, now
	})
}

func TestChartRestartsOnePodAtATime(t *testing.T) {
	r := installReady(t, "admissionPolicy=true,image.tag=v1")
	r.report(0, "False")
	r.kubectl.run("wait", "pdb/quorate", "--for=jsonpath={.status.currentHealthy}=2", "--timeout=4m")
	r.write("eviction", `{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "quorate-1"}}`)
	r.kubectl.expect(1, "disruption budget", "create", "--raw", "/api/v1/namespaces/default/pods/quorate-1/eviction", "-f", r.dir+"/eviction")
	until(t, "the policies are not in effect", func() (bool, string) {
		out, _ := r.kubectl.try("delete", "--raw", "/api/v1/namespaces/default/pods/quorate-2?dryRun=All")
		return strings.Contains(out, "waiting until"), out
	})

	before := r.uid(1) + r.uid(2)
	r.kubectl.run("rollout", "restart", "statefulset/quorate")
	r.upgrade.run("--set", "image.tag=v2")
	for range 5 { // the controller tries to delete pod 2 just after it has created pod 0
		r.replaces(0, func() { r.kubectl.run("delete", "pod/quorate-0") })
	}
	r.kubectl.expect(0, "waiting until", "get", "events", "--field-selector=reason=FailedDelete")
	if r.uid(1)+r.uid(2) != before {
		t.Fatal("a second pod was deleted")
	}
	r.replaces(2, func() { r.report(0, "True") })
	r.replaces(1, func() { r.report(2, "True") })

	r.kubectl.run("delete", "statefulset/quorate")
	r.awaitPods(0)
}

func TestChartWithoutPoliciesRefusesASecondRestart(t *testing.T) {
	r := installReady(t, "users.ann=a")
	r.report(0, "False")
	r.upgrade.run("--set", "users.bob=b") // restarts no pod
	refusal := r.upgrade.expect(1, "would restart quorate-1 while quorate-0 is not ready", "--set", "image.tag=v2")
	r.env.run("sh", "-c", regexp.MustCompile(`(?m)^kubectl.*`).FindString(refusal))
	r.upgrade.run("--set", "image.tag=v2")
	r.kubectl.expect(0, "OnDelete", "get", "statefulset/quorate", "-o", "jsonpath={.spec.updateStrategy.type}")
}

// Many teams have rights only in their namespace.
func TestChartNeedsNoClusterRights(t *testing.T) {
	template := command(t, tool(t, "kubernetes")+"/bin/helm").with("template", "mq", chartDir, "--kube-version=1.34.0")
	namespaced := []string{"ConfigMap", "PodDisruptionBudget", "Role", "RoleBinding", "Secret", "Service", "ServiceAccount", "StatefulSet"}
	for line := range strings.Lines(template.run()) {
		if kind, ok := strings.CutPrefix(line, "kind: "); ok && !slices.Contains(namespaced, strings.TrimSpace(kind)) {
			t.Errorf("the default values create a %s", kind)
		}
	}
	template.expect(0, "kind: ValidatingAdmissionPolicy", "--set", "admissionPolicy=true")
}
