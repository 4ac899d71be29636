package install

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A kubernetes is a real API server with the controllers that the chart needs, but without worker
// nodes.
type kubernetes struct {
	t                  *testing.T
	env, kubectl, helm program
	dir                string
	host               string // address of the API server
	port               int
}

// startKubernetes runs an API server on host until the test ends.
func startKubernetes(t *testing.T, host string) *kubernetes {
	t.Helper()
	tools, ports := tool(t, "kubernetes")+"/bin/", must(proc.Ports(3))
	k := &kubernetes{t: t, dir: t.TempDir(), host: host, port: ports[0]}
	k.env = command(t, "env", "KUBECONFIG="+k.dir+"/config", "HOME="+k.dir, "PATH="+tools+":"+os.Getenv("PATH"))
	k.kubectl, k.helm = k.env.with("kubectl"), k.env.with("helm")
	store, peer := fmt.Sprintf("http://127.0.0.1:%d", ports[1]), fmt.Sprintf("http://127.0.0.1:%d", ports[2])
	file := func(name string) string { return filepath.Join(k.dir, name) }
	k.env.run("openssl", "genrsa", "-out", file("key"), "2048")
	k.env.run("openssl", "rsa", "-in", file("key"), "-pubout", "-out", file("pub"))
	k.write("tokens", `secret,admin,1,"system:masters"`)
	k.write("config", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: t, contexts: [{name: t, context: {cluster: t, user: t}}],
users: [{name: t, user: {token: secret}}], clusters: [{name: t, cluster: {server: "https://%s:%d", insecure-skip-tls-verify: true}}]}`, host, k.port))
	k.env.background("etcd", "--data-dir", file("etcd"), "--listen-client-urls", store, "--advertise-client-urls", store,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	k.env.background("kube-apiserver", "--etcd-servers="+store, "--bind-address="+host, "--advertise-address="+host, fmt.Sprint("--secure-port=", k.port), "--cert-dir="+file("certs"),
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+file("pub"), "--service-account-signing-key-file="+file("key"),
		"--token-auth-file="+file("tokens"), "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16", "--disable-admission-plugins=ServiceAccount")
	k.kubectl.await("get", "--raw", "/readyz")
	k.kubectl.await("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
	k.env.background("kube-controller-manager", "--kubeconfig="+file("config"), "--controllers=statefulset-controller,disruption-controller,endpointslice-controller,garbage-collector-controller", "--leader-elect=false", "--secure-port=0")
	return k
}

func (k *kubernetes) write(name, text string) {
	k.t.Helper()
	if err := os.WriteFile(filepath.Join(k.dir, name), []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// get runs kubectl get and decodes the JSON output.
func (k *kubernetes) get(into any, args ...string) {
	k.t.Helper()
	if err := json.Unmarshal([]byte(k.kubectl.run(append([]string{"get", "-o", "json"}, args...)...)), into); err != nil {
		k.t.Fatal(err)
	}
}

// awaitPods waits until the controller has created n pods.
func (k *kubernetes) awaitPods(n int) {
	k.t.Helper()
	until(k.t, "the pods are not created", func() (bool, string) {
		names := k.kubectl.run("get", "pods", "-o", "name")
		return strings.Count(names, "pod/") == n, names
	})
}
