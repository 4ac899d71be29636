package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
)

// sockets holds the flags that select nodes. --config and --data select the management sockets of local nodes,
// and --url selects console ports.
type sockets struct {
	file   string
	data   []string
	remote *remote // nil if the command works only on a node's machine

	mu            sync.Mutex
	remoteClients []*console.Client // kept, so that a command asks for the password once
}

// socketsOf adds the flags of a command that uses only the API.
func socketsOf(c *cobra.Command) *sockets {
	s := localSocketsOf(c)
	s.remote = remoteOf(c)
	return s
}

// localSocketsOf adds the flags of a command that needs a node's files, or a route that only its socket has.
func localSocketsOf(c *cobra.Command) *sockets {
	s := &sockets{}
	c.Flags().StringVarP(&s.file, "config", "c", "", "activemq.xml of the node")
	c.Flags().StringArrayVar(&s.data, "data", nil, "data directory of the node; repeat the flag for several nodes on this machine")
	return s
}

// namesLocal reports whether a flag selects a node of this machine.
func (s *sockets) namesLocal() bool { return s.file != "" || len(s.data) > 0 }

// clients returns a management client for each selected node.
func (s *sockets) clients() ([]*console.Client, error) {
	if byURL, err := s.remote.selected(s.namesLocal()); err != nil {
		return nil, err
	} else if byURL {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.remoteClients == nil {
			s.remoteClients, err = s.remote.clients()
		}
		return s.remoteClients, err
	}
	if len(s.data) == 0 {
		cfg, err := s.configuration()
		if err != nil {
			return nil, err
		}
		return []*console.Client{console.NewClient(cfg.AdminSocket)}, nil
	}
	var all []*console.Client
	for _, dir := range s.data {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, err
		}
		all = append(all, console.NewClient(filepath.Join(abs, "quorate.sock")))
	}
	return all, nil
}

// prefer makes a remote client the first one, so that a machine that is down delays only one request.
func (s *sockets) prefer(c *console.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.remoteClients, c); i > 0 {
		s.remoteClients = slices.Concat(s.remoteClients[i:], s.remoteClients[:i])
	}
}

// configuration returns the paths of the selected node, as its configuration defines them.
func (s *sockets) configuration() (*config.Config, error) {
	src, err := s.sources()
	if err != nil {
		return nil, err
	}
	return config.Locate(src)
}

// sources returns the configuration sources of the selected local node. It fails if several nodes are
// selected.
func (s *sockets) sources() (config.Sources, error) {
	src := config.Sources{File: s.file, Environ: os.Environ()}
	if err := checkNoURL(localSelection); err != nil && !s.namesLocal() {
		return src, err
	}
	if len(s.data) > 1 {
		return src, usageError{errors.New("this command accepts only one --data")}
	}
	for _, dir := range s.data {
		src.Environ = append(slices.DeleteFunc(src.Environ, func(v string) bool { return strings.HasPrefix(v, "QUORATE_DATA=") }), "QUORATE_DATA="+dir)
	}
	if src.File == "" {
		src.File = os.Getenv(config.FileVariable)
	}
	if _, err := applyInstallation(&src); !locatesNode(err) {
		return src, err
	}
	return src, nil
}

// How long a node may take to report its status.
const (
	statusTimeout       = 5 * time.Second
	remoteStatusTimeout = 10 * time.Second // a node delays the refusal of a login by up to five seconds
)

// queryStatus returns the status and the client of each node that responds, and the errors of the
// other nodes.
func queryStatus(ctx context.Context, clients []*console.Client) (answers []console.Status, responders []*console.Client, err error) {
	return queryUntil(ctx, clients, nil)
}

// queryUntil is like queryStatus, but ends when one answer is enough. It then asks the nodes in their order, and gives each
// a head start, so that a command usually logs in at one node.
func queryUntil(ctx context.Context, clients []*console.Client, enough func(*console.Client, console.Status) bool) (answers []console.Status, responders []*console.Client, err error) {
	timeout := statusTimeout
	if slices.ContainsFunc(clients, (*console.Client).IsRemote) {
		timeout = remoteStatusTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(timeout))
	defer cancel()
	all, errs := make([]console.Status, len(clients)), make([]error, len(clients))
	var asking sync.WaitGroup
	for i, c := range clients {
		headStart, answered := context.WithTimeout(ctx, time.Second)
		asking.Go(func() {
			defer answered()
			if all[i], errs[i] = c.Status(ctx); errs[i] == nil && enough != nil && enough(c, all[i]) {
				cancel()
			}
		})
		if enough != nil {
			<-headStart.Done()
		}
	}
	asking.Wait()
	for i, c := range clients {
		if errs[i] == nil {
			answers, responders = append(answers, all[i]), append(responders, c)
		}
	}
	return answers, responders, errors.Join(errs...)
}
