package config

import (
	"errors"
	"io/fs"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// Two kinds of settings are not applied, although they can restrict access: Java's security settings, and the
// connector options outside a connector's own list. The loader refuses those that would refuse further peers.

var optionStart = regexp.MustCompile(`([\w.]+)\s*=\s*`)

// restrictingOption returns an option in text without which a port would admit further clients, or "".
// A misspelt name counts as the name that it resembles. terms is nil for a port without TLS.
func restrictingOption(text string, terms *sslcontext.Terms) string {
	for _, at := range optionStart.FindAllStringSubmatchIndex(text, -1) {
		name, value := text[at[2]:at[3]], text[at[1]:]
		value = value[:strings.IndexAny(value+"&", "&?;")]
		if plain, err := url.QueryUnescape(value); err == nil {
			value = plain
		}
		path := pathOption + normalizeOption(name)
		if _, known := attributes[path]; !known && byXML[path] == nil {
			if nearest(name, knownUnder(pathConnector+"@uri", "?")) == "" && suggestsRestriction(name) {
				return name
			}
			path = pathOption + nearest(name, knownUnder(pathConnector+"@uri", "?"))
		}
		on, err := parseBool(value)
		harmless := false
		switch k := byXML[path]; {
		case isHostOption(strings.TrimPrefix(path, pathOption)):
			harmless = !on && err == nil || !asksForCertificate(terms)
		case k == nil:
			harmless = attributes[path].verdict != Refused
		case k.Name == "connector.needClientAuth":
			harmless = !on && err == nil
		case k.Name == "connector.enabledProtocols":
			harmless = strings.Contains(value, "TLSv1.2") && strings.Contains(value, "TLSv1.3")
		default:
			harmless = k.Name == "connector.wantClientAuth" || !restricts.MatchString(path)
		}
		if !harmless && on {
			return name + "=true"
		} else if !harmless {
			return name // the value may be a secret
		}
	}
	return ""
}

func asksForCertificate(t *sslcontext.Terms) bool { return t != nil && (t.Need || t.Want) }

// A tlsUse is a port or an outgoing connection with TLS.
type tlsUse struct {
	terms  *sslcontext.Terms // nil for an outgoing connection
	crl    *string           // its crlPath, which may be read later
	prefix string            // starts the names of its own settings
}

var (
	// javaTLSSetting matches the system properties and the entries of a java.security file that can restrict TLS.
	javaTLSSetting = regexp.MustCompile(`^((jdk\.(tls|certpath|crypto|disabled)|zookeeper\.ssl)\.|include$)`)

	// harmlessTLSSetting matches those of them that are applied or admit no further peer. An unknown one is refused.
	harmlessTLSSetting = regexp.MustCompile(`^(jdk\.tls\.(client\.(protocols|cipherSuites)|ephemeralDHKeySize|rejectClientInitiatedRenegotiation|acknowledgeCloseNotify|` +
		`maxHandshakeMessageSize|(\w+\.)?(allow|enable|disable|use|trust)[A-Z]\w*|keyLimits|alpnCharset|legacyAlgorithms|stapling\..*|server\.(\w+Ticket\w+|defaultDHEParameters))|` +
		`zookeeper\.ssl\.((key|trust)Store\..*|quorum\..*|enabledProtocols|ciphersuites|hostnameVerification|clientAuth|sslProvider|handshake.*))$`)

	// onlyInFile matches the settings that Java reads only from a java.security file.
	onlyInFile = regexp.MustCompile(`\.disabledAlgorithms$|^(include$|(ocsp|login|jdk\.disabled)\.)`)

	// neverOffered matches the algorithms that only a port's own lists can enable. Java disables most of them by default.
	neverOffered = regexp.MustCompile(`(?i)^(SSLv\w+|D?TLSv1(\.[01])?|RC[24]\w*|3?DES\w*|MD[25]\w*|SHA1 .*|(DSA|DHE?|DiffieHellman)( .*|_\w+)?|ECDH|\w*(anon|NULL|EXPORT)|TLS_RSA_\*|` +
		`RSA keySize ?< ?1024|EC keySize ?< ?224|\w+_sha1 usage HandshakeSignature|include jdk\.disabled\.namedCurves|)$`)
)

// adviceFor returns advice for the operator if Java would restrict u with this setting, and otherwise "".
func (u tlsUse) adviceFor(name, value string, checksRevocation bool) string {
	const remove = "remove it, and restrict the versions and cipher suites of each port and connection instead"
	on, port := strings.EqualFold(value, "true"), u.terms != nil
	verifies := !port || asksForCertificate(u.terms)
	unless := func(harmless bool, advice string) string {
		if harmless {
			return ""
		}
		return advice
	}
	switch name {
	case "com.sun.net.ssl.checkRevocation", zkPrefix + "ssl.crl":
		return unless(!on || !verifies || *u.crl != "", "set crlPath next to the key store, or remove it")
	case "ocsp.enable", "com.sun.security.enableCRLDP", zkPrefix + "ssl.ocsp":
		return unless(!on || !verifies || !checksRevocation && *u.crl == "" && !strings.HasPrefix(name, zkPrefix), "remove it: revocation is checked only against crlPath")
	case "jdk.tls.server.protocols":
		return unless(!port || value == "" || strings.Contains(value, "TLSv1.2") || u.terms.Protocols != nil, "set "+u.prefix+"Protocols for each port")
	case "jdk.tls.server.cipherSuites":
		return unless(!port || value == "" || u.terms.Ciphers != nil, "set "+u.prefix+"CipherSuites for each port")
	case zkPrefix + "ssl.protocol":
		return unless(value != "TLSv1.3", "replace it with zookeeper.ssl.enabledProtocols")
	case "jdk.tls.namedGroups":
		return unless(value == "" || countCurves(value) == len(supportedCurves), remove)
	case "jdk.disabled.namedCurves":
		return unless(countCurves(value) == 0, remove)
	case "jdk.tls.maxCertificateChainLength":
		length, _ := strconv.Atoi(value)
		return unless(!verifies || length >= 10, remove) // Java's default
	case "jdk.certpath.disabledAlgorithms":
		if !verifies {
			return ""
		}
		fallthrough
	case "jdk.tls.disabledAlgorithms":
		for entry := range strings.SplitSeq(value, ",") {
			if entry = strings.Join(strings.Fields(entry), " "); !neverOffered.MatchString(entry) || port && enables(u.terms, entry) {
				return "it disables " + clip(entry) + ": " + remove
			}
		}
		return ""
	}
	otherSide := port && strings.HasPrefix(name, "jdk.tls.client.") || !port && strings.HasPrefix(name, "jdk.tls.server.")
	return unless(value == "" || otherSide || !javaTLSSetting.MatchString(name) || harmlessTLSSetting.MatchString(name), remove)
}

var supportedCurves = []string{"secp256r1", "secp384r1", "secp521r1", "25519"}

// countCurves returns how many of supportedCurves a list names.
func countCurves(list string) (n int) {
	for _, curve := range supportedCurves {
		if strings.Contains(strings.ToLower(list), curve) {
			n++
		}
	}
	return n
}

// enables reports whether a port's own lists name an old version or a weak algorithm.
func enables(t *sslcontext.Terms, algorithm string) bool {
	old, _ := sslcontext.Protocols(algorithm)
	return len(old) > 0 && slices.Contains(t.Protocols, old[0]) || algorithm != "" &&
		slices.ContainsFunc(sslcontext.Weak(t.Ciphers), func(suite string) bool {
			return strings.Contains("_"+suite, "_"+strings.Trim(strings.ToUpper(algorithm), "*_")+"_")
		})
}

// javaProperties returns the system properties that ActiveMQ would have, from all sources.
func (l *loader) javaProperties() map[string]string {
	all := map[string]string{}
	for _, d := range l.unappliedDefinitions() {
		all[d.name] = d.value
	}
	maps.Copy(all, l.properties)
	maps.Copy(all, l.src.Define)
	return all
}

// checkJavaSecurity refuses the settings of Java's security that would restrict the node, wherever they are defined.
func (l *loader) checkJavaSecurity() {
	all := l.javaProperties()
	check := func(origin, name, value string) {
		advice := ""
		if name == "java.security.manager" && value != "allow" && value != "disallow" || strings.HasPrefix(name, "login.config.url.") {
			advice = "remove it"
		}
		for _, u := range l.tlsUses {
			if advice == "" && (!strings.HasPrefix(name, zkPrefix) || u.prefix == zkPrefix) {
				advice = u.adviceFor(name, value, strings.EqualFold(all["com.sun.net.ssl.checkRevocation"], "true"))
			}
		}
		if advice != "" {
			l.report.add(Finding{What: origin + name, Verdict: Refused, Reason: "it restricts access, and is not supported: " + advice})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !onlyInFile.MatchString(name) {
			check("-D", name, all[name])
		}
	}
	const property = "java.security.properties"
	if all[property] == "" {
		return
	}
	file := FilePath(strings.TrimPrefix(all[property], "="))
	data, err := readFile(file)
	if absent := errors.Is(err, fs.ErrNotExist) && !strings.Contains(file, "://") && !strings.Contains(file, "${"); err != nil && !absent && len(l.tlsUses) > 0 { // Java ignores a missing file
		l.report.add(Finding{What: "-D" + property, Verdict: Refused, Reason: "the file may restrict TLS, and cannot be read: name a readable local file, or remove the property"})
	}
	properties, err := java.ReadProperties(data)
	if err != nil {
		l.report.add(Finding{What: "-D" + property, Verdict: Refused, Reason: file + ": " + err.Error()})
	}
	entries := map[string]string{}
	for _, p := range properties {
		entries[p.Name] = strings.TrimSpace(p.Value)
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		check("-D"+property+": ", name, entries[name])
	}
}

// An unappliedDefinition is a system property from a source that Java reads and the loader does not apply.
type unappliedDefinition struct{ source, name, value string }

var optionComment = regexp.MustCompile(`(?m)(^|\s)#.*`)

// unappliedDefinitions returns the properties in Java's own variables and in its files of options.
func (l *loader) unappliedDefinitions() (all []unappliedDefinition) {
	var scan func(source, text string, depth int)
	scan = func(source, text string, depth int) {
		for word := range strings.FieldsSeq(strings.NewReplacer(`"`, "", "'", "").Replace(text)) {
			if definition, ok := strings.CutPrefix(word, "-D"); ok {
				name, value, _ := strings.Cut(definition, "=")
				all = append(all, unappliedDefinition{source, name, value})
			} else if file := optionFile(word); file != "" && depth < 2 {
				data, _ := readFile(file) // Java would not start without the file
				scan(word, optionComment.ReplaceAllString(string(data), ""), depth+1)
			}
		}
	}
	for _, variable := range []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"} {
		scan(variable, l.variables[variable], 0)
	}
	for _, word := range l.src.Options {
		if optionFile(word) != "" {
			scan("", word, 0)
		}
	}
	return all
}

// optionFile returns the file from which a JVM option takes further options, or "".
func optionFile(word string) string {
	for _, prefix := range []string{"@", "-XX:VMOptionsFile="} {
		if file, ok := strings.CutPrefix(word, prefix); ok {
			return file
		}
	}
	return ""
}
