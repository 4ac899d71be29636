package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/internal/platform"
)

func passwordCommand() *cobra.Command {
	c := &cobra.Command{Use: "password", Short: "Make what stands for a password in a file"}
	c.AddCommand(passwordHashCommand())
	return c
}

func passwordHashCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "hash",
		Short: "Print the hash of a password",
		Long: `Reads a password and prints its hash (bcrypt), which may take the place of the password
in users.properties and in an authenticationUser. Nobody can read the password from it.

  quorate password hash
  echo "$PASSWORD" | quorate password hash`,
		Args: cobra.NoArgs,
	}
	cost := c.Flags().Int("cost", access.StandardCost, fmt.Sprintf("how slow the hash is, %d to %d: each step doubles the time of a login", access.LeastCost, access.MostCost))
	c.RunE = func(c *cobra.Command, _ []string) error {
		password, err := readSecret(c.Context(), c.InOrStdin(), c.ErrOrStderr(), "Password: ")
		if err != nil {
			return err
		}
		hash, err := access.Hash(password, *cost)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), hash)
		return err
	}
	return c
}

// readSecret reads a line. Somebody at a terminal is asked for it and does not see it.
func readSecret(ctx context.Context, in io.Reader, out io.Writer, prompt string) (string, error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt) // which must not leave the terminal as it is meanwhile
	defer stop()
	if f, ok := in.(*os.File); ok {
		if restore, ok := platform.HideTyping(int(f.Fd())); ok {
			fmt.Fprint(out, prompt)
			defer func() {
				restore()
				fmt.Fprintln(out)
			}()
		}
	}
	type answer struct {
		line string
		err  error
	}
	read := make(chan answer, 1)
	go func() {
		line, err := bufio.NewReader(in).ReadString('\n')
		read <- answer{line, err}
	}()
	select {
	case a := <-read:
		line := strings.TrimSuffix(strings.TrimSuffix(a.line, "\n"), "\r")
		if errors.Is(a.err, io.EOF) && line != "" {
			a.err = nil
		}
		if a.err != nil {
			return "", fmt.Errorf("read the password: %w", a.err)
		}
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
