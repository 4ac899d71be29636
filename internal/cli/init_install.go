package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/cli/setup"
)

func installCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "install DIR",
		Short: "Install the files that init has written on this machine, and start the node",
		Long: `Copies the files of DIR, the directory quorate-node from "quorate init", to the configuration
directory of this machine, where only the node's user can read them. That is /etc/quorate with
the package, and conf in the archive. The command checks the configuration, and then starts the
node, with the package as a service. You can delete DIR afterwards.

Nothing changes if the check fails, if the node has already run alone, or if one of the files
exists with other content. The package's own unedited activemq.xml is replaced.

--replace updates the named files of an installed node, keeps the others, and starts nothing.
The old content of a file stays beside it, under a name such as .node.pem.previous.`,
		Args: cobra.ExactArgs(1),
	}
	replace := c.Flags().StringSlice("replace", nil, "comma-separated `files` to replace, such as node.pem")
	noStart := c.Flags().Bool("no-start", false, "do not start the node")
	c.RunE = func(c *cobra.Command, args []string) error {
		ctx, stop := interruptible(c.Context()) // a signal fails the check, which restores the files
		defer stop()
		out, service := c.OutOrStdout(), serviceOfProgram()
		target, err := installTarget(service)
		if err != nil {
			return err
		}
		file := filepath.Join(target.Dir, setup.ConfigFile)
		installed, err := target.Install(args[0], *replace, func() error {
			var report strings.Builder
			if err := runSelf(ctx, &report, "config", "check", file); err != nil {
				return fmt.Errorf("nothing was installed, because the configuration check fails:\n%s", cmp.Or(strings.TrimSpace(report.String()), err.Error()))
			}
			return nil
		})
		if err != nil {
			return err
		}
		if err := present(c, installed, func(out io.Writer) error { return printInstalled(out, installed) }); err != nil {
			return err
		}
		switch {
		case runSelf(ctx, io.Discard, "status", "--config", file) == nil:
			_, err = fmt.Fprintln(out, "the node is running, and reloads certificates, users and permissions by itself; for other changes, see quorate config diff")
		case *noStart || len(*replace) > 0:
			_, err = fmt.Fprintln(out, "the node was not started")
		default:
			err = startInstalled(ctx, out, service, file)
		}
		return err
	}
	return c
}

// installTarget returns the configuration directory of the service s, or else that of the archive with this program.
func installTarget(s *service) (*setup.Target, error) {
	if s != nil {
		info, err := os.Stat(s.data())
		if err != nil {
			return nil, fmt.Errorf("the package is not installed completely: %w", err)
		}
		if os.Geteuid() != 0 {
			return nil, errors.New("only root can configure the service: run the command with sudo")
		}
		_, gid, _ := platform.Owner(info) // the packages exist only for Linux
		return &setup.Target{Dir: filepath.Dir(s.root + serviceConfig), UID: 0, GID: gid, Mode: 0o640, Store: filepath.Join(s.data(), "store")}, nil
	}
	h, err := home.Find(home.Search{Program: os.Args[0], Environ: os.Environ(), Defaults: defaultsDir})
	if err != nil && !errors.Is(err, home.ErrNoConfiguration) {
		return nil, err
	}
	if !exists(h.Conf) {
		return nil, fmt.Errorf("%s does not exist: run the program of the package or of the unpacked archive, or create that directory", h.Conf)
	}
	data := cmp.Or(variable(h.Environ, "ACTIVEMQ_DATA"), filepath.Join(filepath.Dir(h.Conf), "data"))
	t := &setup.Target{Dir: h.Conf, UID: -1, GID: -1, Mode: 0o600, Store: filepath.Join(data, "store")}
	if h.User != "" && os.Geteuid() == 0 { // the node will run as that user
		u, err := user.Lookup(h.User)
		if err != nil {
			return nil, fmt.Errorf("ACTIVEMQ_USER: %w", err)
		}
		ids, err := parseInts([]string{u.Uid, u.Gid})
		if err != nil {
			return nil, fmt.Errorf("ACTIVEMQ_USER: %w", err)
		}
		t.UID, t.GID = ids[0], ids[1]
	}
	return t, nil
}

func printInstalled(out io.Writer, in *setup.Installed) error {
	var parts []string
	for _, p := range []struct {
		verb  string
		names []string
	}{{"added", in.Added}, {"replaced", in.Replaced}, {"kept the differing", in.Kept}} {
		if len(p.names) > 0 {
			parts = append(parts, p.verb+" "+strings.Join(p.names, ", "))
		}
	}
	_, err := fmt.Fprintf(out, "%s: %s\n", in.Dir, cmp.Or(strings.Join(parts, "; "), "all files were already installed"))
	return err
}

func startInstalled(ctx context.Context, out io.Writer, s *service, file string) error {
	if s == nil {
		if err := runSelf(ctx, out, "start", "--config", file); err != nil {
			return fmt.Errorf("the files are installed, but quorate start reports a problem: %w", err)
		}
		return nil
	}
	start := exec.CommandContext(ctx, "systemctl", "enable", "--now", "quorate")
	start.Stdout, start.Stderr = out, out
	if err := start.Run(); err != nil {
		return fmt.Errorf("the files are installed, but the service has not started: systemctl enable --now quorate: %w", err)
	}
	_, err := fmt.Fprintln(out, "started the service quorate; a new cluster serves clients when all its nodes are running")
	return err
}

// runSelf runs another command in a child process, which finds the installation anew and may become the node's user.
func runSelf(ctx context.Context, out io.Writer, args ...string) error {
	bin, err := daemon.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Args[0], cmd.Stdout, cmd.Stderr = calledAs(bin), out, out
	return cmd.Run()
}
