package test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A kubernetes is a real API server with the controllers that the chart needs, but without worker
// nodes.
type kubernetes struct {
	t     *testing.T
	tools string
	dir   string
	host  string // address of the API server
	port  int
}

// startKubernetes runs an API server on host until the test ends.
func startKubernetes(ctx context.Context, t *testing.T, tools, host string) *kubernetes {
	t.Helper()
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	k := &kubernetes{t: t, tools: tools, dir: t.TempDir(), host: host, port: ports[0]}
	store, peer := fmt.Sprintf("http://127.0.0.1:%d", ports[1]), fmt.Sprintf("http://127.0.0.1:%d", ports[2])
	file := func(name string) string { return filepath.Join(k.dir, name) }
	k.run("openssl", "genrsa", "-out", file("key"), "2048")
	k.run("openssl", "rsa", "-in", file("key"), "-pubout", "-out", file("pub"))
	k.write("tokens", `secret,admin,1,"system:masters"`)
	k.write("config", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: t, contexts: [{name: t, context: {cluster: t, user: t}}],
users: [{name: t, user: {token: secret}}], clusters: [{name: t, cluster: {server: "https://%s:%d", insecure-skip-tls-verify: true}}]}`, host, k.port))
	k.daemon(ctx, "etcd", "--data-dir", file("etcd"), "--listen-client-urls", store, "--advertise-client-urls", store,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	k.daemon(ctx, "kube-apiserver", "--etcd-servers="+store, "--bind-address="+host, "--advertise-address="+host, fmt.Sprint("--secure-port=", k.port), "--cert-dir="+file("certs"),
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+file("pub"), "--service-account-signing-key-file="+file("key"),
		"--token-auth-file="+file("tokens"), "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16", "--disable-admission-plugins=ServiceAccount")
	k.until(ctx, "the API server is not ready", func() (bool, string) {
		out, err := k.try("kubectl", "get", "--raw", "/readyz")
		return err == nil, string(out)
	})
	k.daemon(ctx, "kube-controller-manager", "--kubeconfig="+file("config"), "--controllers=statefulset-controller,endpointslice-controller", "--leader-elect=false", "--secure-port=0")
	return k
}

func (k *kubernetes) write(name, text string) {
	k.t.Helper()
	if err := os.WriteFile(filepath.Join(k.dir, name), []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
}

// daemon runs a program until the test ends.
func (k *kubernetes) daemon(ctx context.Context, name string, args ...string) {
	k.t.Helper()
	startDaemon(k.t, exec.CommandContext(ctx, filepath.Join(k.tools, name), args...), filepath.Join(k.dir, name+".log"))
}

// try runs kubectl, helm or another program against the API server.
func (k *kubernetes) try(name string, args ...string) ([]byte, error) {
	path := filepath.Join(k.tools, name)
	if _, err := os.Stat(path); err != nil {
		path = name
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(k.dir, "config"), "HOME="+k.dir)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, stderr.String())
	}
	return out, err
}

func (k *kubernetes) run(name string, args ...string) string {
	k.t.Helper()
	out, err := k.try(name, args...)
	if err != nil {
		k.t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// get runs kubectl get and decodes the JSON output.
func (k *kubernetes) get(into any, args ...string) {
	k.t.Helper()
	if err := json.Unmarshal([]byte(k.run("kubectl", append([]string{"get", "-o", "json"}, args...)...)), into); err != nil {
		k.t.Fatal(err)
	}
}

func (k *kubernetes) until(ctx context.Context, label string, cond func() (bool, string)) {
	k.t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		held, text := cond()
		if held {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			k.t.Fatalf("%s: %s", label, text)
		}
	}
}
