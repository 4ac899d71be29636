package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/quorate/quorate/internal/security/oauth"
)

// maxTokenFile is the maximum size of a token file. No login can carry a larger token.
const maxTokenFile = 64 << 10

// readToken reads the token in --token-file and uses it as the password. A file keeps the token out
// of the process list.
func (t *traffic) readToken() error {
	switch {
	case t.tokenFile == "":
		return nil
	case oauth.IsToken(t.tokenFile):
		return usagef("--token-file must be the name of a file, not the token itself")
	case t.password != "":
		return usagef("--token-file and --password cannot be used together")
	}
	f, err := os.Open(t.tokenFile)
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxTokenFile))
	if err != nil {
		return fmt.Errorf("--token-file: %w", err)
	}
	token := strings.TrimSpace(string(data))
	if !oauth.IsToken(token) {
		return fmt.Errorf("--token-file %s: the file must contain only a JSON Web Token", t.tokenFile)
	}
	t.password, t.tokenFile = token, ""
	return nil
}
