package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// A remote holds --url and its login, which select nodes by their console ports.
type remote struct {
	flag        func(name string) string // returns the value of a flag in remoteFlags
	command     *cobra.Command           // for prompts and warnings; nil if there must be none
	brokerLogin bool                     // the login flags also have a meaning without a URL, so the variables come first
}

// remoteFlags are the flags of a remote.
var remoteFlags = []struct{ name, usage string }{
	{"url", "console `URL` of a node, such as https://mq1:8161, or several with commas; the default is $" + config.URLVariable + ", or else the node of this machine"},
	{"user", "user `name` for --url; the default is $" + config.URLUserVariable},
	{"password", "`password` for --url; prefer $" + config.URLPasswordVariable + ", --password-file or the prompt, because other users can see command arguments"},
	{"password-file", "`file` with the password for --url"},
	{"token-file", "`file` with an OAuth 2 token for --url, instead of a user and a password; the default is $" + config.URLTokenVariable},
	{"ca-file", "`file` with the CA certificate for an https --url; the default is $" + config.URLCAVariable + ", or else the system's CAs"},
}

// remoteOf adds those of remoteFlags that a command does not have yet.
func remoteOf(c *cobra.Command) *remote {
	r := &remote{flag: flagsOf(c), command: c, brokerLogin: c.Flags().Lookup("user") != nil}
	for _, f := range remoteFlags {
		if c.Flags().Lookup(f.name) == nil {
			c.Flags().String(f.name, "", f.usage)
		}
	}
	return r
}

func flagsOf(c *cobra.Command) func(name string) string {
	return func(name string) string {
		value, _ := c.Flags().GetString(name) // a flag that the command lacks is empty
		return value
	}
}

// selected reports whether the command has to use a URL. local is set if a flag selects a node of this machine, which
// overrides the variable.
func (r *remote) selected(local bool) (bool, error) {
	switch {
	case r == nil:
		return false, nil
	case r.flag("url") != "" && local:
		return false, usagef("--url cannot be combined with a flag that selects a node or a file of this machine")
	case r.flag("url") != "", !local && os.Getenv(config.URLVariable) != "":
		return true, nil
	}
	for _, f := range remoteFlags {
		if r.flag(f.name) != "" && !r.brokerLogin {
			return false, usagef("--%s needs --url: a node of this machine is managed without a login", f.name)
		}
	}
	return false, nil
}

// checkNoURL returns an error if the variable selects other machines. A command calls it before it picks the node of this
// machine by default. selection names the flags that make the choice explicit.
func checkNoURL(selection string) error {
	if os.Getenv(config.URLVariable) == "" {
		return nil
	}
	return usagef("%s is set, but this command cannot use a console's URL: specify %s, or unset the variable", config.URLVariable, selection)
}

// localSelection is the argument of checkNoURL for a command that works only on a node's machine.
const localSelection = "--config or --data on the node's own machine"

// explainUnknownURL returns the reason why c has no flag --url, or "" if err is about something else.
func explainUnknownURL(c *cobra.Command, err error) string {
	switch unknown, ok := errors.AsType[*pflag.NotExistError](err); {
	case !ok || unknown.GetSpecifiedName() != "url":
		return ""
	case c.Flags().Lookup("broker-url") != nil:
		return ": this command is a messaging client, so it takes --broker-url"
	case c.Flags().Lookup("to-user") != nil:
		return ": this command is a messaging client, so it takes --to"
	}
	return ": this command works only with the node and the files of the machine that it runs on"
}

// clients returns a client for each URL.
func (r *remote) clients() ([]*console.Client, error) {
	urls, err := parseConsoleURLs(cmp.Or(r.flag("url"), os.Getenv(config.URLVariable)))
	if err != nil {
		return nil, err
	}
	var to console.Remote
	if to.TLS, err = r.tlsConfig(urls); err != nil {
		return nil, err
	}
	if to.User, to.Password, err = r.login(); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(urls, isExposed); i >= 0 && r.command != nil {
		fmt.Fprintf(r.command.ErrOrStderr(), "warning: the login goes unencrypted to %s: give the console TLS, and use https://\n", printable(urls[i].Host))
	}
	var all []*console.Client
	for _, to.URL = range urls {
		all = append(all, console.NewRemoteClient(to))
	}
	return all, nil
}

// parseConsoleURLs parses a comma-separated list. An address without a scheme gets https.
func parseConsoleURLs(list string) (all []*url.URL, err error) {
	if strings.Contains(list, "@") { // from here on, errors can quote the list
		return nil, usagef("the URL must not contain a login: use --user and the variable %s", config.URLPasswordVariable)
	}
	for text := range strings.SplitSeq(list, ",") {
		if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
			text = "https://" + text
		}
		if scheme, _, _ := strings.Cut(strings.ToLower(text), ":"); scheme != "http" && scheme != "https" {
			return nil, usagef("%s: is not the scheme of a console, but perhaps of a messaging client: specify a URL such as https://mq1:8161", scheme)
		}
		u, err := url.Parse(text)
		if err != nil || u.Hostname() == "" || u.RawQuery != "" {
			text, _, _ = strings.Cut(text, "?") // an option could be a password
			return nil, usagef("invalid URL %q: expected a console's URL without options, such as https://mq1:8161", text)
		}
		path, _, _ := strings.Cut(u.Path+"/", "/admin/") // as copied from a browser
		u = &url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimSuffix(strings.TrimRight(path, "/"), "/api/v1")}
		if !slices.ContainsFunc(all, func(known *url.URL) bool { return *known == *u }) {
			all = append(all, u)
		}
	}
	return all, nil
}

// isExposed reports whether requests to a URL cross a network without encryption.
func isExposed(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero address
	return u.Scheme == "http" && !ip.IsLoopback() && !strings.EqualFold(u.Hostname(), "localhost")
}

// tlsConfig trusts the CA file. Like a messaging client, it also applies the stores that the Java options name.
func (r *remote) tlsConfig(urls []*url.URL) (*tls.Config, error) {
	cfg := &tls.Config{}
	if !slices.ContainsFunc(urls, func(u *url.URL) bool { return u.Scheme == "https" }) {
		return cfg, nil
	}
	options, err := home.Options(os.Environ())
	if err != nil {
		return nil, err
	}
	stores := sslcontext.JavaClient(options)
	if file := cmp.Or(r.flag("ca-file"), os.Getenv(config.URLCAVariable)); file != "" {
		stores.TrustStore = sslcontext.File{Path: file}
	}
	return cfg, stores.Apply(cfg)
}

// login returns the user and the password, or no user and a token.
func (r *remote) login() (user, secret string, err error) {
	user, password, tokenFile := os.Getenv(config.URLUserVariable), os.Getenv(config.URLPasswordVariable), os.Getenv(config.URLTokenVariable)
	if !r.brokerLogin || user+tokenFile == "" {
		switch {
		case r.flag("token-file") != "":
			user, password, tokenFile = "", r.flag("password"), r.flag("token-file")
		case r.flag("user") != "":
			user, tokenFile = r.flag("user"), ""
			fallthrough
		default:
			password = cmp.Or(r.flag("password"), password)
		}
	}
	switch file := r.flag("password-file"); {
	case tokenFile != "":
		token := traffic{tokenFile: tokenFile, password: password}
		err = token.readToken()
		return "", token.password, err
	case user == "":
		return "", "", usagef("a console's URL needs a login: specify --user or %s, or --token-file", config.URLUserVariable)
	case file != "":
		password, err = readPasswordFile(file)
	case password == "":
		password, err = r.askPassword(user)
	}
	return user, password, err
}

func readPasswordFile(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", fmt.Errorf("--password-file: %w", err)
	}
	defer f.Close()
	return readSecret(context.Background(), f, io.Discard, "")
}

// askPassword prompts only on a terminal, because the standard input may carry a message.
func (r *remote) askPassword(user string) (string, error) {
	if c := r.command; c != nil {
		if in, ok := c.InOrStdin().(*os.File); ok && term.IsTerminal(int(in.Fd())) {
			return readSecret(c.Context(), in, c.ErrOrStderr(), "Password of "+printable(user)+": ")
		}
	}
	return "", usagef("the password of %s is missing: set %s, or specify --password-file", user, config.URLPasswordVariable)
}
