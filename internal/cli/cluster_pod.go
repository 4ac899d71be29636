package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/console"
)

const (
	podPollInterval    = 250 * time.Millisecond // how often the node's role is checked
	podRefreshInterval = 30 * time.Second       // how often an unchanged label is rewritten, in case it was edited
	podAccountDir      = "/var/run/secrets/kubernetes.io/serviceaccount"
)

// podCommand returns the command that keeps the node's role in a label of its Kubernetes pod. A
// Service can use the label to select the master while the slaves stay ready. If slaves were
// reported as not ready instead, a rolling update could not proceed.
func podCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "label-pod", Short: "Keep a label of the Kubernetes pod set to the node's role", Args: cobra.NoArgs,
		Long: "Runs next to a node in the same pod, and sets a label of the pod to master or slave. A Service\ncan use the label to select the master. The variables POD_NAME and POD_NAMESPACE identify the pod.",
	}
	s := localSocketsOf(c)
	label := c.Flags().String("label", "quorate-role", "name of the label")
	files := c.Flags().String("account", podAccountDir, "directory with the token and the CA certificate of the pod's service account")
	c.RunE = func(c *cobra.Command, _ []string) error {
		p, err := newPod(*label, *files)
		if err != nil {
			return err
		}
		nodes, err := s.clients()
		if err != nil {
			return err
		}
		ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGTERM, os.Interrupt)
		defer stop()
		p.syncLabel(ctx, nodes[0], c.ErrOrStderr())
		return nil
	}
	return c
}

// A pod is a client for one pod in the Kubernetes API.
type pod struct {
	url, label, token string // token is a file name, because Kubernetes rotates the token
	http              *http.Client
}

func newPod(label, files string) (*pod, error) {
	values := map[string]string{}
	for _, name := range []string{"POD_NAME", "POD_NAMESPACE", "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"} {
		if values[name] = os.Getenv(name); values[name] == "" {
			return nil, usageError{fmt.Errorf("%s is not set: this command must run in a Kubernetes pod", name)}
		}
	}
	caFile := filepath.Join(files, "ca.crt")
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no certificate", caFile)
	}
	return &pod{
		url: "https://" + net.JoinHostPort(values["KUBERNETES_SERVICE_HOST"], values["KUBERNETES_SERVICE_PORT"]) +
			"/api/v1/namespaces/" + url.PathEscape(values["POD_NAMESPACE"]) + "/pods/" + url.PathEscape(values["POD_NAME"]),
		label: label, token: filepath.Join(files, "token"),
		http: &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
	}, nil
}

// syncLabel writes the label whenever the node's role changes, until ctx ends. It retries a failed
// write, and logs a repeated error only once.
func (p *pod) syncLabel(ctx context.Context, node *console.Client, log io.Writer) {
	var written, reported string
	var at time.Time
	tick := time.NewTicker(podPollInterval)
	defer tick.Stop()
	for {
		role := "slave"
		if h, err := node.Health(ctx); err == nil && h.Ready && h.Role == console.Master {
			role = "master"
		}
		if ctx.Err() != nil {
			return
		}
		if role != written || time.Since(at) > podRefreshInterval {
			problem := ""
			if err := p.setLabel(ctx, role); err != nil {
				problem = err.Error()
			} else {
				if role != written {
					fmt.Fprintf(log, "Set the pod label %s=%s\n", p.label, role)
				}
				written, at = role, time.Now()
			}
			if problem != "" && problem != reported && ctx.Err() == nil {
				fmt.Fprintf(log, "Cannot set the pod label %s=%s, will retry: %s\n", p.label, role, problem)
			}
			reported = problem
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// setLabel sets the pod's label to role.
func (p *pod) setLabel(ctx context.Context, role string) error {
	token, err := os.ReadFile(p.token)
	if err != nil {
		return err
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"labels": map[string]string{p.label: role}}})
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPatch, p.url, bytes.NewReader(patch))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/merge-patch+json")
	r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	resp, err := p.http.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct{ Message string }
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil && resp.StatusCode == http.StatusOK {
		return nil
	}
	if json.Unmarshal(text, &answer) != nil || answer.Message == "" {
		answer.Message = resp.Status
	}
	return errors.New(answer.Message)
}
