package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/jasypt"
)

func encryptCommand() *cobra.Command {
	return cipherCommand(&cobra.Command{
		Use:   "encrypt",
		Short: "Encrypt a value for a configuration file, in ActiveMQ's format",
		Long: `Encrypts a text. Write the result as ENC(TEXT) in activemq.xml or in a properties file. Like
ActiveMQ, a node reads the password from ` + config.EncryptionVariable + `. Quorate and
ActiveMQ can decrypt each other's values.

  export ` + config.EncryptionVariable + `=...
  quorate encrypt --input secret
  quorate encrypt                    prompt for the text, to keep it out of the shell history`,
	}, "Encrypted text: ", (*jasypt.Cipher).Encrypt)
}

func decryptCommand() *cobra.Command {
	return cipherCommand(&cobra.Command{
		Use:   "decrypt",
		Short: "Decrypt a value from a configuration file, in ActiveMQ's format",
		Long: `Decrypts a value that 'quorate encrypt' or ActiveMQ's encrypt task has produced. The
surrounding ENC(…) is optional.

  quorate decrypt --input 'ENC(s2ZPoZ/Ni5Y=)'`,
	}, "Decrypted text: ", func(c *jasypt.Cipher, text string) (string, error) {
		if inner, ok := jasypt.Unwrap(text); ok {
			text = inner
		}
		return c.Decrypt(text)
	})
}

// cipherCommand completes c as a command that applies do to its input. It prints the result with
// says as a prefix.
func cipherCommand(c *cobra.Command, says string, do func(*jasypt.Cipher, string) (string, error)) *cobra.Command {
	c.Args = cobra.NoArgs
	password := c.Flags().String("password", "", "encryption password; prefer the variable "+config.EncryptionVariable+", because other users can see command arguments")
	input := c.Flags().String("input", "", "the input text; if omitted, the command prompts for it")
	algorithm := c.Flags().String("algorithm", jasypt.Standard, "encryption algorithm: "+jasypt.Algorithms)
	c.RunE = func(c *cobra.Command, _ []string) error {
		*password = cmp.Or(*password, os.Getenv(config.EncryptionVariable))
		if *password == "" {
			return fmt.Errorf("no password was given: set %s or use --password", config.EncryptionVariable)
		}
		cipher, err := jasypt.New(*algorithm, *password)
		if err != nil {
			return err
		}
		if !c.Flags().Changed("input") {
			if *input, err = readSecret(c.Context(), c.InOrStdin(), c.ErrOrStderr(), "Text: "); err != nil {
				return err
			}
		}
		text, err := do(cipher, *input)
		if err != nil {
			return err
		}
		return present(c, map[string]string{"text": text}, func(out io.Writer) error {
			_, err := fmt.Fprintln(out, says+text)
			return err
		})
	}
	return c
}
