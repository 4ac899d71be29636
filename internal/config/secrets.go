package config

import (
	"errors"
	"regexp"
	"strings"
)

// This file removes secrets from text that the program prints. Report.add applies it to every
// finding, so that a new finding cannot print a secret by mistake.

// hidden is the text that is printed in place of a secret.
const hidden = "…"

var (
	// secretName matches the names of attributes, options and properties that may hold a secret.
	secretName = regexp.MustCompile(`(?i)pas+w|passcode|passphrase|pass$|pwd|secret|credential|token$|(api|access|private).?key`)
	// plainValue matches values that are not secret unless their name says so: numbers, sizes and
	// booleans.
	plainValue = regexp.MustCompile(`(?i)^\s*(-?[\d.,]*\s*([kmgt]i?)?b?|\d+\s*(ms|s|m|h)|true|false)\s*$`)

	userInfo  = regexp.MustCompile(`://[^/\s"?@]*:[^\s"]*?@([^@\s"/?,]*([\s"/?,)]|$))`)
	uriOption = regexp.MustCompile(`[?&;](?:\s|\\[nrt])*([\w.\-]+)\s*=`)
	// nextURI matches the text that ends an option of a URI in a list of URIs.
	nextURI            = regexp.MustCompile(`^(\)*,(\s|\\[nrt])*[a-z+]+:[/(]|\)+(\?|"|:|$))`)
	placeholderDefault = regexp.MustCompile(`(\$\{[\w.]+:-?)[^}]*\}`)
	quotedText         = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	assignment         = regexp.MustCompile(`([\w.\-]+)(\s*=\s*)("(?:[^"\\]|\\.)*"|\\"(?:[^"\\]|\\[^"])*(\\")?)`)
)

// mayBeSecret reports whether the value of a URI option must be hidden. It also returns true for an
// unknown option whose value is not a number, size or boolean, because secretName cannot match
// every name of a secret.
func mayBeSecret(name, value string) bool {
	return secretName.MatchString(name) || !plainValue.MatchString(value) && !knownOption(name)
}

// knownOption reports whether a name is that of an option in the table of keys, with or without a prefix.
func knownOption(name string) bool {
	for path := range byXML {
		if _, option, ok := strings.Cut(path, "?"); ok && strings.HasSuffix(strings.ToLower("."+option), strings.ToLower("."+name)) {
			return true
		}
	}
	return false
}

// redactURIs hides the user name and password in each URI in text. It also hides the value of each
// URI option for which hide returns true.
func redactURIs(text string, hide func(name, value string) bool) string {
	// The options come first, because an @ in a password option looks like the end of a user name.
	return userInfo.ReplaceAllString(redactOptions(text, hide), "://"+hidden+"@$1")
}

// isSecretOption reports whether the name of a URI option is that of a secret.
func isSecretOption(name, _ string) bool { return secretName.MatchString(name) }

// redactOptions hides the value of each URI option for which hide returns true.
func redactOptions(text string, hide func(name, value string) bool) string {
	var b strings.Builder
	for {
		at := uriOption.FindStringSubmatchIndex(text)
		if at == nil {
			return b.String() + text
		}
		name, rest := text[at[2]:at[3]], text[at[1]:]
		value := rest[:optionEnd(rest)]
		b.WriteString(text[:at[1]])
		if text = rest; hide(name, value) {
			b.WriteString(hidden)
			if strings.Contains(value, "@") && !secretName.MatchString(name) {
				b.WriteString("@" + hidden) // the option may be the end of the password in user:password@host
			}
			text = rest[len(value):]
		}
	}
}

// redactPieces hides each quoted text in an error about uri that may be a piece of a secret. A
// delimiter in a password splits the URI, and redactURIs cannot recognize the pieces.
func redactPieces(err error, uri string) error {
	uri = strings.Join(strings.Fields(uri), "")
	visible := redactURIs(uri, isSecretOption)
	if err == nil || visible == uri {
		return err
	}
	return errors.New(quotedText.ReplaceAllStringFunc(err.Error(), func(quoted string) string {
		if strings.Contains(visible, redactURIs(quoted[1:len(quoted)-1], isSecretOption)) {
			return quoted
		}
		return `"` + hidden + `"`
	}))
}

// optionEnd returns the length of the option value at the start of text, which may be a quoted Go string.
func optionEnd(text string) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '&', '"':
			return i
		case ',', ')':
			if nextURI.MatchString(text[i:]) {
				return i
			}
		}
	}
	return len(text)
}

// redactAssignments hides the value of each name="value" whose name is that of a secret.
func redactAssignments(text string) string {
	return assignment.ReplaceAllStringFunc(text, func(one string) string {
		part := assignment.FindStringSubmatch(one)
		if !secretName.MatchString(part[1]) {
			return part[1] + part[2] + part[3][:1] + redactAssignments(part[3][1:])
		}
		if part[3][0] == '"' {
			return part[1] + `="` + hidden + `"`
		}
		return part[1] + "=" + hidden
	})
}

// redact removes the secrets from a finding.
func (f *Finding) redact() {
	f.What = redactURIs(redactAssignments(f.What), mayBeSecret)
	// A reason may quote the URI from the file, but it may also show an example URI, which must
	// stay readable. Only options that are secret by name or hidden in What are therefore hidden.
	f.Reason = redactURIs(f.Reason, func(name, _ string) bool {
		return secretName.MatchString(name) || strings.Contains(f.What, name+"="+hidden)
	})
	if strings.Contains(f.What, "="+hidden) {
		f.Reason = placeholderDefault.ReplaceAllString(f.Reason, "$1"+hidden+"}")
	}
}

// masked hides the value of name=value if the name is that of a secret.
func masked(word string) string {
	for i := range len(word) { // check every "=", because a Java agent's own options follow the first one
		if word[i] == '=' && secretName.MatchString(word[:i]) {
			return word[:i+1] + hidden
		}
	}
	return word
}

// describeOption returns the What of a finding for an option of a URI.
func describeOption(of, name, value string) string {
	if mayBeSecret(name, value) {
		value = hidden
	}
	return of + " option " + clip(name) + "=" + clip(value)
}
