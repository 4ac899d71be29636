package install

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

const chartDir = "../../deploy/helm/quorate"

// TestChartWithSeveralClusters installs two clusters on a real Kubernetes API server. No Service or
// disruption budget may select a pod of the other cluster.
func TestChartWithSeveralClusters(t *testing.T) {
	tool(t, "kubernetes")
	k := startKubernetes(t, hosts.New(t, 1).Bridge)
	k.helm.run("install", "mq", chartDir, "--set", "users.ann=secret,securityToken=shared,clusters[0].name=orders",
		"--set", "clusters[1].name=billing,clusters[1].clients=all,clusters[1].replicas=5,clusters[1].preferredPod=4")
	k.awaitPods(8)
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
			pods := k.kubectl.run("get", "pods", "-o", "name", "-l", strings.Join(terms, ","))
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
		k.helm.expect(1, "would remove the running cluster mq-quorate-billing", "upgrade", "mq", chartDir, "--set", values)
	}
	k.kubectl.run("delete", "statefulset", "mq-quorate-billing")
	upgrade := k.helm.with("upgrade", "mq", chartDir, "--set", "clusters[0].name=orders")
	upgrade.expect(1, "client logins")
	for value, lost := range map[string]string{
		"usersSecret=own":                                  "client logins",
		"env.ACTIVEMQ_CONNECTION_PASSWORD=a":               "client logins",
		"env.ACTIVEMQ_WEB_PASSWORD=a":                      "console logins",
		"broker=<plugins><authorizationPlugin/></plugins>": "authorizationPlugin",
		"env.QUORATE_STORE=/data/own":                      "store directory",
		"env.QUORATE_BIN_TIME=720h":                        "binTime",
		"env.QUORATE_BIN_LIMIT=50gb":                       "binLimit",
		"env.QUORATE_STORE_USAGE=500gb":                    "storeUsage",
		"env.QUORATE_CONFIG=/data/own.xml":                 "env.QUORATE_CONFIG",
		"env.ACTIVEMQ_OPTS=-Djolokia.conf=a":               "-Djolokia.conf",
	} {
		k.kubectl.run("delete", "configmap", "mq-quorate-orders") // permits the removal of the previous value
		upgrade.run("--set", value)
		upgrade.expect(1, lost)
		k.kubectl.run("delete", "statefulset", "mq-quorate-orders") // as when the volumes grow
		upgrade.expect(1, lost)
		upgrade.run("--reuse-values")
	}

	k.helm.run("install", "single", chartDir)
	single := k.helm.with("upgrade", "single", chartDir, "--set")
	single.expect(1, "store directory /data/store", "env.QUORATE_STORE=/data/own")
	single.run("env.QUORATE_STORE=/data/store")
	single.expect(1, "store directory /data/store", "env.QUORATE_STORE=/data/own")
	k.helm.expect(1, "would remove the running cluster", "upgrade", "single", chartDir, "--set", "clusters[0].name=a")
}

func TestChartUpgradeKeepsRestrictions(t *testing.T) {
	tool(t, "kubernetes")
	k := startKubernetes(t, hosts.New(t, 1).Bridge)
	const ownFile = "env.QUORATE_CONFIG=/data/own.xml"
	for i, c := range []struct{ before, after, lost string }{
		{"users.ann=a", "users.ann=a," + ownFile, "client logins"},
		{"users.ann=a," + ownFile, ownFile, "client logins"},
		{"users.ann=a,usersSecret=own", "users.ann=a", "usersSecret"},
		{"users.ann=a,usersSecret=own", "usersSecret=own", ""},
		{"replicas=3", "users.ann=a", ""},
		{"replicas=3", "generateUsers=false", "client logins"},
		{"broker=<authorizationPlugin/>,generateUsers=false", "broker=<authorizationPlugin/>,env.QUORATE_CONFIG=", "authorizationPlugin"},
		{"broker=<storeUsage/>,generateUsers=false", "broker=<storeUsage/>," + ownFile, "storeUsage"},
		{"service.annotations.internal=true", "replicas=3", "service.annotations.internal"},
		{"service.annotations.internal=true", "service.annotations.internal=false", "service.annotations.internal"},
		{"env.QUORATE_CONSOLE=127.0.0.1:8161", "replicas=3", "env.QUORATE_CONSOLE"},
		{"env.QUORATE_STOMP=off", "replicas=3", "env.QUORATE_STOMP"},
		{"env.QUORATE_BIND=ssl://0.0.0.0:61619", "replicas=3", "env.QUORATE_BIND"},
		{"replicas=3", "env.QUORATE_SECURITY_TOKEN=", "securityToken"},
		{"users.ann=a", "env.ACTIVEMQ_CONNECTION_PASSWORD=a,env.ACTIVEMQ_WEB_PASSWORD=a", ""},
		{"env.ACTIVEMQ_CONNECTION_USER=a,env.ACTIVEMQ_CONNECTION_PASSWORD=a", "usersSecret=own", ""},
		{"env.QUORATE_PLAIN_LINKS=true,env.QUORATE_CONFIG=/conf/activemq.xml", "replicas=3", ""},
	} {
		name := fmt.Sprint("quorate", i)
		upgrade := k.helm.with("upgrade", "--install", name, chartDir, "--set")
		upgrade.run(c.before)
		check := func() {
			if c.lost == "" {
				upgrade.run(c.after, "--dry-run=server")
			} else {
				upgrade.expect(1, "("+c.lost, c.after)
			}
		}
		check()
		k.kubectl.run("annotate", "configmap", name, "quorate/restrictions-", "quorate/env-", "quorate/store-") // as in release 0.3
		check()
		upgrade.run(c.before)
	}

	k.helm.expect(0, "Users: ann, bob\n", "install", "mq", chartDir, "--set", "users.ann=a,users.bob=b")
	k.kubectl.run("annotate", "service/mq-quorate", "internal=true") // Helm keeps an annotation that it did not set
	k.helm.expect(0, "Users: ann\n", "upgrade", "mq", chartDir, "--set", "users.ann=a")
}

// A new release has logins, and no upgrade changes who can log in unless its values say so.
func TestChartGeneratesUsers(t *testing.T) {
	k := startKubernetes(t, hosts.New(t, 1).Bridge)
	secret := func(name, key string) string {
		var s struct{ Data map[string][]byte }
		k.get(&s, "secret", name)
		return string(s.Data[key])
	}
	requiresLogins := func(release string) bool {
		return strings.Contains(k.kubectl.run("get", "configmap", release+"-quorate", "-o", "yaml"), "<jaasAuthenticationPlugin")
	}
	k.helm.expect(0, "get secret new-quorate-logins", "install", "new", chartDir)
	app := "app=" + secret("new-quorate-logins", "app") + "\n"
	for _, values := range []string{"replicas=3", "users.ann=a,groups.admins[0]=ann", "replicas=3"} {
		k.helm.run("upgrade", "new", chartDir, "--set", values)
		users, groups := secret("new-quorate-users", "users.properties"), secret("new-quorate-users", "groups.properties")
		if len(app) < 32 || !strings.Contains(users, app) || !requiresLogins("new") {
			t.Errorf("after an upgrade with %s, the users are %q, want %q", values, users, app)
		}
		if !strings.Contains(groups, "admin\nmonitors=monitor") || strings.Contains(groups, "app") {
			t.Errorf("after an upgrade with %s, the groups are %q", values, groups)
		}
	}

	k.helm.run("install", "old", chartDir, "--set", "generateUsers=false") // has the objects of release 0.4
	if k.helm.run("upgrade", "old", chartDir, "--reset-values"); requiresLogins("old") {
		t.Error("an upgrade has locked the clients out")
	}
	if k.helm.run("upgrade", "old", chartDir, "--set", "generateUsers=true"); !requiresLogins("old") {
		t.Error("generateUsers=true has no effect")
	}

	k.helm.run("install", "token", chartDir, "--set", "securityToken=a")
	argo := k.helm.with("template", "mq", chartDir, "--set")
	argo.expect(1, "cannot keep generated passwords", "securityToken=a")
	argo.run("securityToken=a,generateUsers=false")
	argo.expect(0, "key: monitor-user", "serviceMonitor.enabled=true")
}

// TestChartGrowsVolumes runs the command that a refused upgrade prints. The release also has values
// that YAML does not read as strings.
func TestChartGrowsVolumes(t *testing.T) {
	tool(t, "kubernetes")
	k := startKubernetes(t, hosts.New(t, 1).Bridge)
	k.write("class", `{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: "1"}, provisioner: test, allowVolumeExpansion: true}`)
	k.kubectl.run("create", "-f", k.dir+"/class")
	k.write("values", `{env: {A: 1000000000, B: 0.5, "NO": false, QUORATE_STOP_TIMEOUT: 9s}, podAnnotations: {a: 20000000}, nodeSelector: {a: true},
service: {annotations: {a: 1}}, persistence: {storageClass: "1"}, usersSecret: "2", terminationGracePeriodSeconds: 1000000, resources: {limits: {memory: 2000000000}}}`)
	upgrade := k.helm.with("upgrade", "--install", "no", chartDir, "--values", k.dir+"/values", "--set")
	upgrade.run("persistence.size=20Gi")
	k.awaitPods(3)
	k.kubectl.expect(0, "1000000000 0.5 false 9s 20000000 65532", "get", "pod/no-quorate-0", "-o",
		"jsonpath={.spec.containers[0].env[*].value} {.metadata.annotations.a} {.spec.securityContext.fsGroup}")
	for i := range 3 { // as a provisioner would
		k.kubectl.run("patch", fmt.Sprint("pvc/data-no-quorate-", i), "--subresource=status", "-p", `{"status": {"phase": "Bound"}}`)
	}
	pods := k.kubectl.with("get", "pods", "-o", "jsonpath={.items[*].metadata.uid}")
	before := pods.run()

	upgrade.run("persistence.size=20480Mi")
	upgrade.expect(1, "would have no quorum", "replicas=1")
	upgrade.expect(1, "cannot shrink", "persistence.size=20G")
	upgrade.expect(1, "cannot change their class", "persistence.storageClass=other")
	refusal := upgrade.expect(1, "kubectl", "persistence.size=1Ti")
	k.env.run("sh", "-c", regexp.MustCompile(`(?m)^kubectl.*`).FindString(refusal))
	upgrade.run("persistence.size=1Ti")
	k.kubectl.expect(0, "1Ti 1Ti 1Ti 1Ti", "get", "pvc,statefulset", "-o", "jsonpath={..requests.storage}")
	k.kubectl.run("wait", "statefulset/no-quorate", "--for=jsonpath={.status.updatedReplicas}=3", "--timeout=4m")
	pods.expect(0, before)

	// A StatefulSet of release 0.3 lacks this annotation, and the values replace a variable of the chart.
	k.kubectl.run("annotate", "statefulset/no-quorate", "quorate/unique-env-")
	upgrade.expect(1, "could drop QUORATE_STOP_TIMEOUT", "persistence.size=1Ti")
}

// In Helm, null removes a value. With an empty QUORATE_CONFIG, each pod would be a single node without logins.
func TestChartIgnoresNullVariables(t *testing.T) {
	template := command(t, tool(t, "kubernetes")+"/bin/helm").with("template", "mq", chartDir, "--show-only", "templates/statefulset.yaml")
	if got, want := template.run("--set", "env.QUORATE_CONFIG=null,env.A=null"), template.run(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestChartRefusesInvalidValues(t *testing.T) {
	helm := command(t, tool(t, "kubernetes")+"/bin/helm")
	helm.run("lint", "--strict", chartDir)
	for _, name := range []string{"1st", "a.b"} {
		helm.expect(1, "invalid Service name", "template", name, chartDir)
	}
	template := helm.with("template", "mq", chartDir, "--set-json")
	template.expect(1, "a name without a comma", `users={"a,b": "c"},groups={"admins": ["a,b"]}`)
	template.expect(1, "exceeds its limit", `resources.limits.memory="512Mi"`)
	for _, value := range []string{
		`uid=0`, `uid="any"`, `env.A=[1]`, `env.A=12345678901234567890`, `persistence.size="20GB"`, `persistence.size="0"`, `persistence.storageClass="A B"`,
		`resources.limit={}`, `resources.limits.cpu="two"`, `users.ann="a\nb"`, `imagePullSecrets=["a"]`, `tolerations=[{"effect": "Never"}]`,
		`nodeSelector.a="b c"`, `podAnnotations={"a b": "c"}`, `image.tag="1+2"`, `serviceMonitor.interval="15"`,
		`groups={"admins eu": ["a", "b"]}`, `users={"a:b": "c"}`, `users.ann="a\\"`,
	} {
		template.expect(1, "schema", value)
	}
	for values, want := range map[string]string{
		`[{"name": "a"}, {"name": "a"}]`:                       "used twice",
		`[{"name": "a"}, {"name": "b", "brokerName": "mq-a"}]`: "the same brokerName",
		`[{"name": "a-nodes"}]`:                                "reserved",
		`[{"name": "` + strings.Repeat("a", 42) + `"}]`:        "longer than 52",
		`[{"name": "a", "preferredPod": 3}]`:                   "its pods are 0 to 2",
		`[{"name": "A"}]`:                                      "schema",
		`[{"name": "a", "replicas": 2}]`:                       "schema",
	} {
		template.expect(1, want, "clusters="+values)
	}
}

func TestChartEntryKeepsRestrictions(t *testing.T) {
	template := command(t, tool(t, "kubernetes")+"/bin/helm").with("template", "mq", chartDir, "--set", "clusters[0].name=a", "--set")
	const permissions = "broker=<plugins><authorizationPlugin/></plugins>"
	for _, c := range []struct{ release, entry, lost string }{
		{permissions, "broker=<destinationPolicy/>", "authorizationPlugin"},
		{permissions, "broker=<!-- <authorizationPlugin/> -->", "authorizationPlugin"},
		{permissions, "broker=", "authorizationPlugin"},
		{permissions, permissions + "<destinationPolicy/>", ""},
		{permissions, "replicas=5", ""},
		{"broker=<destinationPolicy/>", "broker=<destinations/>", ""},
		{"broker=<simpleAuthenticationPlugin/>", permissions, "client logins"},
		{"users.ann=a", "env.QUORATE_CONFIG=/data/own.xml", "client logins"},
		{"users.ann=a", "env.QUORATE_SECURITY_TOKEN=", "securityToken"},
		{"env.ACTIVEMQ_CONNECTION_PASSWORD=a", "env.ACTIVEMQ_CONNECTION_PASSWORD=null", "client logins"},
		{"env.ACTIVEMQ_WEB_PASSWORD=a", "env.ACTIVEMQ_WEB_PASSWORD=", "console logins"},
		{"env.ACTIVEMQ_WEB_PASSWORD=a", "env.ACTIVEMQ_WEB_PASSWORD=b", ""},
		{"env.ACTIVEMQ_OPTS=-Djolokia.conf=a", "env.ACTIVEMQ_OPTS=-Xmx1g", "-Djolokia.conf"},
		{"service.annotations.source-ranges=a", "service.annotations.source-ranges=", "service.annotations"},
	} {
		if values := c.release + ",clusters[0]." + c.entry; c.lost == "" {
			template.run(values)
		} else {
			template.expect(1, "access restrictions of the release ("+c.lost, values)
		}
	}
}
