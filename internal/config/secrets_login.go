package config

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// This file hides the login in user:password@host. A password may contain any delimiter, and each
// parser splits a value at other delimiters. These functions therefore take one whole value, and
// treat everything up to its last @ as secret.

var (
	// loginStart matches the start of a URI up to the colon after a user name or a host. After
	// white space or a comma, a colon before / or ( ends the scheme of the next URI in a list.
	loginStart = regexp.MustCompile(`(://[^/?:\[,()\s]*:)|(://[^/?:\[()]*:)[^/(]`)
	// portAndOption matches a port if the next @ is in the value of an option.
	portAndOption = regexp.MustCompile(`^\s*(\d+|\$\{[^}]*\})([\s,)/;][^@]*)?\?[^@]*=`)
	// loginAsOption matches a password that starts like a port and the name of an option.
	loginAsOption = regexp.MustCompile(`://[^?@]*:\s*\d+\s*\?[^=]*@`)

	errLogin = errors.New("the value is invalid, and is not quoted because it seems to contain a password: " +
		"an address must not contain '@', a user name or a password")
)

// hideLogin hides the logins in one value, together with the text between them.
func hideLogin(value string) string {
	end := strings.LastIndexByte(value, '@')
	if end < 0 {
		return value
	}
	for _, at := range loginStart.FindAllStringSubmatchIndex(value[:end+1], -1) {
		password := value[max(at[3], at[5]):end]
		if portAndOption.MatchString(password) {
			continue
		}
		host := value[end+1:]
		if strings.Contains(password, "=") { // the last @ may be in a password option
			host = hidden
		}
		return value[:at[0]] + "://" + hidden + "@" + host
	}
	return value
}

// hideLogin hides the logins in a value of the key.
func (k *Key) hideLogin(value string) string {
	if !k.holdsAddresses() {
		return value
	}
	return hideAddressLogin(value)
}

// hideAddressLogin is like hideLogin for a value that holds addresses. An address needs no scheme.
func hideAddressLogin(value string) string {
	shown := hideLogin(value)
	if before, _, found := strings.Cut(shown, "@"); found && !strings.Contains(before, "://") {
		return hidden
	}
	return shown
}

func (k *Key) holdsAddresses() bool {
	return strings.Contains(k.Type, "address") || k.Type == "list of URLs" || k.Name == "directory.connectionURL"
}

// withoutLogin replaces an error that may quote a piece of a login. hide is the function that hides
// the logins in values, which are the written and the expanded form of one value.
func withoutLogin(err error, hide func(string) string, values ...string) error {
	if err == nil || !strings.ContainsAny(err.Error(), `"{`) {
		return err
	}
	for _, value := range values {
		if hide(value) != value {
			return errLogin
		}
	}
	return err
}

// checkLoginAsOption refuses a URI with a login that would be read as a port and an option. The
// finding for that option would quote the rest of the password.
func checkLoginAsOption(uri string) error {
	if loginAsOption.MatchString(uri) {
		return errLogin
	}
	return nil
}

// checkDirectoryLogin refuses LDAP URLs that a delimiter in a login has made invalid. The LDAP
// client would quote the pieces in its error.
func checkDirectoryLogin(k *Key, value string) error {
	if k.Name != "directory.connectionURL" || k.hideLogin(value) == value {
		return nil
	}
	for text := range strings.FieldsSeq(value) {
		if u, err := url.Parse(text); err != nil || u.Scheme != "ldap" && u.Scheme != "ldaps" || u.Host == "" {
			return errors.New("invalid URL: use ldap://HOST or ldaps://HOST, and put the login into connectionUsername and connectionPassword")
		}
	}
	return nil
}
