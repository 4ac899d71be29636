package access

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// The class names and option names of ActiveMQ's login modules.
const (
	classes      = "org.apache.activemq.jaas."
	filesModule  = classes + "PropertiesLoginModule"
	guestModule  = classes + "GuestLoginModule"
	usersOption  = classes + "properties.user"
	groupsOption = classes + "properties.group"
	guestUser    = classes + "guest.user"
	guestGroup   = classes + "guest.group"

	certificateModule = classes + "TextFileCertificateLoginModule"
	subjectsOption    = classes + "textfiledn.user"
	membersOption     = classes + "textfiledn.group"

	ldapModule    = classes + "LDAPLoginModule"
	ldapEncrypted = classes + "EncryptableLDAPLoginModule"
)

// ignoredOptions are login module options that are accepted but have no effect. For example, reload
// has no effect because files are always reloaded when they change.
var ignoredOptions = []string{"debug", "reload", "decrypt"}

// Reading provides the file access, property expansion, decryption and TLS settings that
// Realm.Build needs.
type Reading struct {
	Dir    string                            // directory of login.config, the base of relative file names
	Expand func(text string) (string, error) // replaces ${name}
	Read   func(path string) ([]byte, error)
	// Decrypt decrypts a value of the form ENC(…) and returns any other value unchanged. An empty
	// algorithm selects the default.
	Decrypt func(algorithm, value string) (string, error)
	// OwnDecrypt returns the Decrypt of a module that has its own encryption password, or else names the variable with it.
	OwnDecrypt func(password, variable string) func(algorithm, value string) (string, error)
	// Trust adds the CAs that Java would trust to the TLS configuration for an LDAP server or token
	// issuer.
	Trust func(*tls.Config) error
	// AnyLDAPHost accepts a trusted certificate of an ldaps address even if it names another host.
	AnyLDAPHost bool
}

// Build creates the login modules of a realm. An unsupported module or option is an error, because
// skipping it would accept different users than ActiveMQ does.
func (r *Realm) Build(from Reading) (Modules, []Remark, error) {
	var all Modules
	var remarks []Remark
	if len(r.Modules) == 0 {
		return nil, nil, fmt.Errorf("line %d: entry %q has no login module, so no user could log in", r.Line, r.Name)
	}
	for i := range r.Modules {
		c := r.Modules[i]
		c.Options = slices.Clone(c.Options)
		if err := c.convertOptions(from.Expand); err != nil {
			return nil, nil, err
		}
		if err := c.convertOptions(c.decrypter(from)); err != nil {
			return nil, nil, err
		}
		check, more, err := c.checker(from)
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %w", c.Line, err)
		}
		all = append(all, Module{c.Flag, check})
		remarks = append(remarks, more...)
	}
	return all, remarks, nil
}

// convertOptions replaces the value of each option.
func (c *Configured) convertOptions(convert func(value string) (string, error)) (err error) {
	for i := range c.Options {
		o := &c.Options[i]
		if o.Value, err = convert(o.Value); err != nil {
			return fmt.Errorf("line %d: %s: %w", o.Line, o.Name, err)
		}
	}
	return nil
}

// decrypter returns the function that decrypts the options, as the options of the EncryptableLDAPLoginModule describe it.
func (c *Configured) decrypter(from Reading) func(value string) (string, error) {
	algorithm, _ := c.Option("encryptionAlgorithm")
	password, _ := c.Option("encryptionPassword")
	variable, _ := c.Option("passwordEnvName")
	decrypt := from.Decrypt
	if password != "" || variable != "" {
		decrypt = from.OwnDecrypt(password, variable)
	}
	return func(value string) (string, error) { return decrypt(algorithm, value) }
}

func (c *Configured) checker(from Reading) (Checker, []Remark, error) {
	switch c.Class {
	case filesModule:
		return c.files(from)
	case certificateModule:
		return c.certificates(from)
	case ldapModule, ldapEncrypted:
		return c.ldap(from)
	case tokenModule, tokenModuleJAAS, oidcModule:
		return c.tokens(from)
	case guestModule:
		if err := c.checkOptions(guestUser, guestGroup, "credentialsInvalidate"); err != nil {
			return nil, nil, err
		}
		g := Guest{User: "guest", Group: "guests"}
		if user, ok := c.Option(guestUser); ok {
			g.User = user
		}
		if group, ok := c.Option(guestGroup); ok {
			g.Group = group
		}
		with, _ := c.Option("credentialsInvalidate")
		g.NoPasswords = strings.EqualFold(with, "true")
		return g, nil, nil
	}
	return nil, nil, fmt.Errorf("login module %s is not supported: use %s, %s, %s, %s or %s", c.Class, filesModule, certificateModule, guestModule, ldapModule, tokenModule)
}

// checkOptions rejects an unknown option, because it may be a misspelling of a valid one.
func (c *Configured) checkOptions(names ...string) error {
	for _, o := range c.Options {
		if !slices.Contains(names, o.Name) && !slices.Contains(ignoredOptions, o.Name) {
			return fmt.Errorf("unknown option %s: valid options are %s", o.Name, strings.Join(names, ", "))
		}
	}
	return nil
}

func (c *Configured) files(from Reading) (Checker, []Remark, error) {
	f, err := c.readFilePair(from, usersOption, groupsOption)
	if err != nil {
		return nil, nil, err
	}
	files, remarks, err := NewFiles(f.names[0], f.data[0], f.names[1], f.data[1], f.open)
	if err != nil {
		return nil, nil, err
	}
	files.source = f.source
	return files, remarks, nil
}

func (c *Configured) certificates(from Reading) (Checker, []Remark, error) {
	f, err := c.readFilePair(from, subjectsOption, membersOption)
	if err != nil {
		return nil, nil, err
	}
	certificates, remarks, err := NewCertificates(f.names[0], f.data[0], f.names[1], f.data[1], f.open)
	if err != nil {
		return nil, nil, err
	}
	certificates.source = f.source
	return certificates, remarks, nil
}

// A filePair is a users file and a groups file.
type filePair struct {
	source string // the path of the users file without the directory of login.config, which may differ between nodes
	names  [2]string
	data   [2][]byte
	open   func(string) (string, error) // decrypts a value
}

// readFilePair reads a users file and a groups file. The arguments users and groups are the module
// options that hold the file names.
func (c *Configured) readFilePair(from Reading, users, groups string) (f filePair, err error) {
	if err := c.checkOptions(users, groups, "baseDir", "algorithm"); err != nil {
		return f, err
	}
	dir := from.Dir
	if base, ok := c.Option("baseDir"); ok {
		dir = base
	}
	for i, option := range []string{users, groups} {
		name, ok := c.Option(option)
		if !ok {
			return f, fmt.Errorf("the module has no %s", option)
		}
		f.names[i] = filepath.Join(dir, name) // as in Java, the name is first taken as relative to dir, even if it starts with /
		if f.data[i], err = from.Read(f.names[i]); errors.Is(err, fs.ErrNotExist) && filepath.IsAbs(name) {
			f.names[i] = name
			f.data[i], err = from.Read(name)
		}
		if err != nil {
			return f, fmt.Errorf("%s: %w", option, err)
		}
	}
	f.source = filepath.ToSlash(strings.TrimPrefix(f.names[0], filepath.Clean(from.Dir)+string(filepath.Separator)))
	algorithm, _ := c.Option("algorithm")
	f.open = func(value string) (string, error) { return from.Decrypt(algorithm, value) }
	return f, nil
}
