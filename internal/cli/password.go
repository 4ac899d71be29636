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
	"golang.org/x/term"

	"github.com/quorate/quorate/internal/security/access"
)

func passwordCommand() *cobra.Command {
	c := &cobra.Command{Use: "password", Short: "Show or reset the generated login of the console, or hash a password"}
	c.AddCommand(passwordShowCommand(), passwordResetCommand(), passwordHashCommand())
	return c
}

func passwordHashCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "hash",
		Short: "Print the hash of a password",
		Long: `Reads a password and prints its bcrypt hash. Use the hash instead of the password in
users.properties or in an authenticationUser element. The password cannot be read back from
the hash.

  quorate password hash
  echo "$PASSWORD" | quorate password hash`,
		Args: cobra.NoArgs,
	}
	cost := c.Flags().Int("cost", access.StandardCost, fmt.Sprintf("bcrypt cost, from %d to %d; each step doubles the time that a login takes", access.LeastCost, access.MostCost))
	c.RunE = func(c *cobra.Command, _ []string) error {
		password, err := readSecret(c.Context(), c.InOrStdin(), c.ErrOrStderr(), "Password: ")
		if err != nil {
			return err
		}
		hash, err := access.Hash(password, *cost)
		if err != nil {
			return err
		}
		return presentf(c, map[string]string{"hash": hash}, "%s", hash)
	}
	return c
}

// readSecret reads one line. On a terminal it prints the prompt and turns off the echo.
func readSecret(ctx context.Context, in io.Reader, out io.Writer, prompt string) (string, error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt) // Ctrl-C must not leave the echo turned off
	defer stop()
	readLine := func() (string, error) { return bufio.NewReader(in).ReadString('\n') }
	if f, ok := in.(*os.File); ok && isTerminal(f) {
		fd := int(f.Fd())
		state, err := term.GetState(fd)
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		defer term.Restore(fd, state) // fails only if the terminal is gone
		fmt.Fprint(out, prompt)
		defer fmt.Fprintln(out)
		readLine = func() (string, error) {
			line, err := term.ReadPassword(fd)
			return string(line), err
		}
	}
	type answer struct {
		line string
		err  error
	}
	read := make(chan answer, 1)
	go func() {
		line, err := readLine()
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
