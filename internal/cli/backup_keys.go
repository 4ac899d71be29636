package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const maxKeyFile = 1 << 20 // bytes

// publicKeys returns the keys of the --recipient options. Each option is a key or a file of keys.
func publicKeys(options []string) (keys []string, err error) {
	var all []age.Recipient
	for i, option := range options {
		text := strings.TrimSpace(option)
		if exists(option) {
			if text, err = readKeyFile(option); err != nil {
				return nil, err
			}
		}
		//lint:ignore SA1019 existing keys are X25519 keys, and this function also accepts post-quantum ones
		parsed, err := age.ParseRecipients(strings.NewReader(text))
		if err != nil { // the message omits the value, which may be a private key
			return nil, usageError{fmt.Errorf("--recipient number %d: %w: specify a public key that starts with age1, or an existing file of such keys", i+1, err)}
		}
		all = append(all, parsed...)
		if _, err := age.Encrypt(io.Discard, all...); err != nil {
			return nil, usageError{fmt.Errorf("--recipient number %d: %w", i+1, err)}
		}
		for _, key := range parsed {
			keys = append(keys, fmt.Sprint(key))
		}
	}
	return keys, nil
}

// identityFlag adds --identity to c. The result reads the private keys.
func identityFlag(c *cobra.Command) func() ([]age.Identity, error) {
	files := c.Flags().StringArray("identity", nil, "`file` with the private key of an encrypted backup, from age-keygen; can be repeated")
	return func() (all []age.Identity, err error) {
		for _, name := range *files {
			if strings.Contains(name, "AGE-SECRET-KEY-") {
				return nil, usageError{errors.New("--identity takes the name of a file, not the key itself")}
			}
			text, err := readKeyFile(name)
			if err != nil {
				return nil, err
			}
			keys, err := age.ParseIdentities(strings.NewReader(text))
			if err != nil {
				return nil, fmt.Errorf("%s: %w: each line must be a comment or a private key that starts with AGE-SECRET-KEY-", name, err)
			}
			all = append(all, keys...)
		}
		return all, nil
	}
}

// readKeyFile returns the lines of a file without surrounding spaces. The file may be in UTF-16,
// which Windows PowerShell writes when it redirects the output of age-keygen.
func readKeyFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(transform.NewReader(io.LimitReader(f, maxKeyFile), unicode.BOMOverride(transform.Nop)))
	var text strings.Builder
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))) {
		text.WriteString(strings.TrimSpace(line) + "\n")
	}
	return text.String(), err
}

// decryptArchive returns the tar archive in r, which may be encrypted.
func decryptArchive(r io.Reader, keys []age.Identity) (io.Reader, error) {
	const magic = "age-encryption.org/"
	in := bufio.NewReader(r)
	if start, _ := in.Peek(len(magic)); string(start) != magic { // the next read reports an error again
		return in, nil
	}
	if len(keys) == 0 {
		return nil, errors.New("the archive is encrypted: specify its private key with --identity FILE")
	}
	plain, err := age.Decrypt(in, keys...)
	if err != nil {
		return nil, fmt.Errorf("decrypt the archive: %w", err)
	}
	return plain, nil
}
