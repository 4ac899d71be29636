package test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	quorateclient "github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/testkit/hosts"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestChart installs the Helm chart on a real Kubernetes API server and simulates the worker nodes.
// Each pod has its own network and only the files of the image, and the DNS names of the other pods
// resolve late. The three pods must start together, the service must route to the master, and
// messages must survive a restart of each pod at a new address.
func TestChart(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 10*time.Minute)
	net := hosts.New(t, 3)
	k := startKubernetes(ctx, t, tools, net.Bridge)
	k.run("helm", "install", "orders", "../deploy/helm/quorate", "--set", "users.ann=secret", "--set", "groups.admins={ann}")
	c := chart{kubernetes: k, ctx: ctx, net: net}
	c.until(ctx, "the pods do not start together", func() (bool, string) {
		names := k.run("kubectl", "get", "pods", "-o", "name")
		return strings.Count(names, "pod/") == 3, names
	})
	for i := range net.Hosts {
		c.schedule(i)
		c.start(i, net.Hosts[i])
	}
	c.publishHosts()
	first := c.waitForService()
	client, err := quorateclient.Dial(ctx, "stomp://"+first.host.IP+":61613", quorateclient.Options{Login: "ann", Passcode: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Send(ctx, &quorateclient.Message{Destination: "/queue/orders", Persistent: true, Body: []byte("hello")}); err != nil {
		t.Fatal(err)
	}
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}

	for i, p := range c.pods { // like a rolling update; one of the restarts hits the master
		p.stop()
		_, host, err := net.Add()
		if err != nil {
			t.Fatal(err)
		}
		c.start(i, host)
		c.publishHosts()
		c.waitForService()
	}
	last := c.waitForService()
	client, err = quorateclient.Dial(ctx, "stomp://"+last.host.IP+":61613", quorateclient.Options{Login: "ann", Passcode: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	sub, err := client.Subscribe(ctx, quorateclient.Spec{Destination: "/queue/orders"})
	if err != nil {
		t.Fatal(err)
	}
	if d, err := sub.Receive(ctx); err != nil || string(d.Body) != "hello" {
		t.Errorf("%v, %v", d, err)
	}
}

// A chart is an installed Helm chart and the simulated machines that run its pods.
type chart struct {
	*kubernetes
	ctx  context.Context
	net  *hosts.Net
	pods [3]*chartPod
}

// A chartPod is a running pod.
type chartPod struct {
	name, root string
	host       proc.Host
	containers []*daemon
}

// A podSpec has the fields of a pod specification that the simulated machines use.
type podSpec struct {
	Volumes []struct {
		Name      string
		Projected struct {
			Sources []struct{ ConfigMap, Secret *struct{ Name string } }
		}
	}
	Containers []struct {
		Args []string
		Env  []struct {
			Name, Value string
			ValueFrom   struct {
				FieldRef     struct{ FieldPath string }
				SecretKeyRef struct{ Name, Key string }
			}
		}
		VolumeMounts []struct{ Name, MountPath string }
	}
}

// schedule binds pod i to its own machine, as the Kubernetes scheduler would.
func (c *chart) schedule(i int) {
	c.t.Helper()
	c.write("node", fmt.Sprintf(`{apiVersion: v1, kind: Node, metadata: {name: machine%d}}`, i))
	c.run("kubectl", "create", "-f", filepath.Join(c.dir, "node"))
	c.write("binding", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "orders-quorate-%d"}, "target": {"apiVersion": "v1", "kind": "Node", "name": "machine%d"}}`, i, i))
	c.run("kubectl", "create", "--raw", fmt.Sprintf("/api/v1/namespaces/default/pods/orders-quorate-%d/binding", i), "-f", filepath.Join(c.dir, "binding"))
}

const imageUID = 65532 // user id in the container image

// start runs the containers of a pod on a host.
func (c *chart) start(i int, host proc.Host) {
	c.t.Helper()
	p := &chartPod{name: fmt.Sprint("orders-quorate-", i), host: host}
	if c.pods[i] != nil {
		p.root = c.pods[i].root // the volume survives the restart
	} else {
		p.root = c.image()
	}
	c.pods[i] = p
	var pod struct{ Spec podSpec }
	c.get(&pod, "pod", p.name)
	for _, v := range pod.Spec.Volumes {
		for _, s := range v.Projected.Sources {
			if s.ConfigMap != nil && s.ConfigMap.Name != "kube-root-ca.crt" {
				c.unpack(p.root, "configmap", s.ConfigMap.Name)
			}
			if s.Secret != nil {
				c.unpack(p.root, "secret", s.Secret.Name)
			}
		}
	}
	account := filepath.Join(p.root, "var/run/secrets/kubernetes.io/serviceaccount")
	c.put(filepath.Join(account, "token"), c.run("kubectl", "create", "token", "orders-quorate"))
	certificate, err := os.ReadFile(filepath.Join(c.dir, "certs/apiserver.crt"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.put(filepath.Join(account, "ca.crt"), string(certificate))
	chroot, err := exec.LookPath("chroot") // the environment of the containers has no PATH
	if err != nil {
		c.t.Fatal(err)
	}
	for k := range pod.Spec.Containers {
		o := &pod.Spec.Containers[k]
		env := []string{"KUBERNETES_SERVICE_HOST=" + c.host, "KUBERNETES_SERVICE_PORT=" + strconv.Itoa(c.port)}
		for _, e := range o.Env {
			switch from := e.ValueFrom; {
			case from.FieldRef.FieldPath == "metadata.name":
				e.Value = p.name
			case from.FieldRef.FieldPath == "metadata.namespace":
				e.Value = "default"
			case from.SecretKeyRef.Name != "":
				var s struct{ Data map[string][]byte }
				c.get(&s, "secret", from.SecretKeyRef.Name)
				e.Value = string(s.Data[from.SecretKeyRef.Key])
			}
			env = append(env, e.Name+"="+strings.ReplaceAll(e.Value, "$(POD_NAME)", p.name))
		}
		args := append(host.Prefix[1:len(host.Prefix):len(host.Prefix)], chroot, fmt.Sprintf("--userspec=%d:%d", imageUID, imageUID), p.root, "/quorate")
		cmd := exec.CommandContext(c.ctx, host.Prefix[0], append(args, o.Args...)...)
		cmd.Env = env
		p.containers = append(p.containers, startDaemon(c.t, cmd, filepath.Join(p.root, fmt.Sprint("log", k))))
	}
}

// image creates a root directory with the files that the Containerfile puts into the image.
func (c *chart) image() string {
	c.t.Helper()
	root := c.t.TempDir()
	if err := os.Chmod(root, 0o755); err != nil { // t.TempDir is accessible only to its owner
		c.t.Fatal(err)
	}
	bin, err := proc.Binary()
	if err != nil {
		c.t.Fatal(err)
	}
	c.run("cp", bin, filepath.Join(root, "quorate"))
	for _, dir := range []string{"data", "conf", "etc"} {
		if err := os.Mkdir(filepath.Join(root, dir), 0o755); err != nil {
			c.t.Fatal(err)
		}
	}
	if err := os.Chown(filepath.Join(root, "data"), imageUID, imageUID); err != nil {
		c.t.Fatal(err)
	}
	c.put(filepath.Join(root, "etc/hosts"), "127.0.0.1 localhost\n")
	return root
}

func (c *chart) put(file, text string) {
	c.t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

// unpack writes the files of a ConfigMap or Secret to /conf.
func (c *chart) unpack(root, kind, name string) {
	c.t.Helper()
	if kind == "secret" {
		var s struct{ Data map[string][]byte }
		c.get(&s, kind, name)
		for file, text := range s.Data {
			c.put(filepath.Join(root, "conf", file), string(text))
		}
		return
	}
	var m struct{ Data map[string]string }
	c.get(&m, kind, name)
	for file, text := range m.Data {
		c.put(filepath.Join(root, "conf", file), text)
	}
}

// publishHosts writes the current pod addresses to /etc/hosts in every pod. This simulates DNS
// records that appear long after the pods start.
func (c *chart) publishHosts() {
	c.t.Helper()
	names := "127.0.0.1 localhost\n"
	for _, p := range c.pods {
		names += fmt.Sprintf("%s %s.orders-quorate-nodes.default.svc\n", p.host.IP, p.name)
	}
	for _, p := range c.pods {
		c.put(filepath.Join(p.root, "etc/hosts"), names)
	}
}

// waitForService waits until all pods are ready and the client service routes only to the master.
// It reports the probe results to Kubernetes, as the kubelet would.
func (c *chart) waitForService() (master *chartPod) {
	c.t.Helper()
	c.until(c.ctx, "the service does not route to the master", func() (bool, string) {
		master = nil
		ready := 0
		for _, p := range c.pods {
			ok := p.probe("/readyz")
			if ok {
				ready++
			}
			if p.probe("/leaderz") {
				master = p
			}
			status, err := json.Marshal(map[string]any{"status": map[string]any{
				"phase": "Running", "podIP": p.host.IP, "podIPs": []any{map[string]string{"ip": p.host.IP}},
				"conditions": []any{map[string]string{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ok]}},
			}})
			if err != nil {
				c.t.Fatal(err)
			}
			c.run("kubectl", "patch", "pod", p.name, "--subresource=status", "--type=merge", "-p", string(status))
		}
		var slices struct {
			Items []struct {
				Endpoints []struct {
					Addresses  []string
					Conditions struct{ Ready bool }
				}
			}
		}
		c.get(&slices, "endpointslices", "-l", "kubernetes.io/service-name=orders-quorate")
		var to []string
		for _, s := range slices.Items {
			for _, e := range s.Endpoints {
				if e.Conditions.Ready {
					to = append(to, e.Addresses...)
				}
			}
		}
		return ready == 3 && master != nil && len(to) == 1 && to[0] == master.host.IP, fmt.Sprintf("%d pods are ready, the service routes to %v", ready, to)
	})
	return master
}

// probe reports whether an HTTP probe succeeds.
func (p *chartPod) probe(path string) bool {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + p.host.IP + ":8161" + path)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// stop terminates a pod with SIGTERM, as Kubernetes does.
func (p *chartPod) stop() {
	var ending sync.WaitGroup
	for _, c := range p.containers {
		ending.Go(func() { c.stop(syscall.SIGTERM) })
	}
	ending.Wait()
}
