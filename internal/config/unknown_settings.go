package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Some parts of the file decide which messages are kept and who receives them. In these strict
// parts, the loader refuses an unknown element or a misspelt attribute, unless it is known to be harmless.

var strictParts = []string{"broker/destinationPolicy", pathDestinations, pathPlugins, pathInterceptors, pathNetworks, pathConnectorPolicy, "broker/sslContext"}

const mayProtect = "it may decide which messages are kept or who receives them"

// harmlessNames are the settings, besides those in tuning, whose defaults lose no message and grant no access.
var harmlessNames = regexp.MustCompile(`^(advisory.*|window.*|slowConsumerStrategy|messageGroupMapFactory|pendingMessageLimitStrategy|producerFlowControl|` +
	`maxQueue(Messages|Bytes)|overflow|(initialR|r)edeliveryDelay|backOffMultiplier|useExponentialBackOff|` +
	`gcInactiveDestinations|prioritizedMessages|useConsumerPriority|decreaseNetworkConsumerPriority|enableAudit|runtimeConfigurationPlugin|statisticsBrokerPlugin)$`)

// annotations are the attributes and elements that describe a bean or its life cycle, and set none of its properties.
var annotations = strings.Fields("id description comment note meta qualifier primary scope singleton lazy-init depends-on dependency-check init-method destroy-method autowire-candidate")

// isStrict reports whether the element at path is in a strict part.
func isStrict(path string) bool {
	return slices.ContainsFunc(strictParts, func(part string) bool { return strings.HasPrefix(path+"/", part+"/") }) &&
		(path == pathPrefetchRate || !slices.ContainsFunc(strings.Split(path, "/"), harmlessNames.MatchString)) // the default multiplier evicts messages
}

// matters reports whether the loader must understand an attribute or a child of the element at path.
// A misspelt name counts as the name that it resembles.
func matters(path, name string) bool {
	if !isStrict(path) || slices.Contains(annotations, name) {
		return false
	}
	return !isHarmless(path, cmp.Or(nearest(name, append(knownUnder(path, "@"), knownUnder(path, "/")...)), name))
}

// isHarmless reports whether an attribute or a child of the element at path is known to be dispensable.
func isHarmless(path, name string) bool {
	r, known := attributeRule(path + "@" + name)
	if !known {
		r = elements[path+"/"+name]
	}
	return r.leaf && (r.verdict == Ignored || r.verdict == Mapped) || slices.Contains(tuning, name) || harmlessNames.MatchString(name)
}

// restricts matches the known settings outside the strict parts that restrict access.
var restricts = regexp.MustCompile(`(?i)ClientAuth|allowedOrigins|auto\.protocols|enabled(Protocols|CipherSuites)|populateJMSXUserID|rejectDurableConsumers|autoStart|` +
	`securityToken|zkPassword|zkSecure|proxyProtocolFrom|AllowedPerConnection|ConnectorPolicy|(allow|deny)List`)

// restrictsAccess reports whether a node may admit more without the key. An address restricts where a port can be reached.
func (k *Key) restrictsAccess() bool {
	return suggestsRestriction(k.Name) || strings.HasSuffix(k.Name, ".bind")
}

// These expressions match a name in the form of asWords. A short term must be a whole word, so that
// "ssl" does not match "lossless".
var (
	loginName = regexp.MustCompile(`pas+ ?(wo?r?d|phrase)|user ?name|login|credential|\b(users?|pass|pwd)\b`)

	restrictionName = regexp.MustCompile(`authenti|authori[sz]|secur|secret|token|anonym|permi[st]|privileg|restrict|forbid|firewall|encrypt|cipher|` +
		`certif|client ?(auth|cert)|(key|trust) ?store|revo[ck]|(allow|deny|white|black|block) ?list|connector ?policy|proxy ?protocol|same ?user|read ?only|` +
		`max.*(connections|clients|consumers|producers|subscriptions)|connections? ?limit|` +
		`\b(auth[nz]?|oauth2?|oidc|jwt|jaas|ldaps?|sasl|kerberos|ssl|m?tls|certs?|crl|ocsp|acls?|rbac|roles?|cidrs?|subnets?|ip ?filter|origins?|cors|access|` +
		`(dis)?allow(ed)?|den(y|ied)|requir(e|ed|es)|enforce|verify|trust(ed)?)\b`)

	wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])|([A-Z])([A-Z][a-z]{2})|[_.:-]`)
)

// asWords returns the words of a name in lower case, separated by spaces.
func asWords(name string) string {
	return strings.ToLower(wordStart.ReplaceAllString(name, "$1$3 $2$4"))
}

// suggestsRestriction reports whether the name of an element, an attribute, a URI option, a variable or a
// system property may ask for a restriction. Such a setting is refused if it is unknown.
func suggestsRestriction(name string) bool {
	words := asWords(name)
	return restricts.MatchString(name) || restrictionName.MatchString(words) || loginName.MatchString(words)
}

// holdsRestriction reports whether a name in e or in its descendants suggests a restriction.
func holdsRestriction(e *element) bool {
	return suggestsRestriction(e.name) || slices.ContainsFunc(e.children, holdsRestriction) ||
		slices.ContainsFunc(e.attrs, func(a attribute) bool { return suggestsRestriction(a.name) })
}

// misspelt is like nearest, but tolerates only a slip of up to three characters in a long name.
func misspelt(name string, known []string) string {
	meant := nearest(name, known)
	if distance(strings.ToLower(name), strings.ToLower(meant)) > min(len(meant)/4, 3) {
		return ""
	}
	return meant
}

// refuseRestriction refuses the unknown setting that f describes, and adds the remedy to the reason.
func (f *Finding) refuseRestriction() {
	if !strings.HasSuffix(f.Reason, "?") {
		f.Reason += "."
	}
	f.Verdict, f.Reason = Refused, f.Reason+" It may be a restriction, so it cannot be ignored: correct or remove it"
}

// checkEmptyRestrictions refuses the restrictions whose value comes from an empty variable or property,
// such as a secret that was not mounted.
func (l *loader) checkEmptyRestrictions() {
	const reason = "its value is empty, so it would restrict nothing: give it a value, or remove the setting"
	for i := range l.report.Findings {
		f := &l.report.Findings[i]
		if f.emptied && (f.key == "connector.allowList" || f.key == "connector.allowedOrigins") {
			f.Verdict, f.Reason = Refused, reason
		}
	}
	election := l.target.cfg.Store.Election
	for _, secret := range []struct {
		key    string
		needed bool
	}{{"store.securityToken", election != Alone}, {"store.zkPassword", election == ZooKeeper}} {
		variable := keyNamed(secret.key).Env
		_, defined := l.env(variable)
		switch f := l.last(secret.key); {
		case !secret.needed:
		case f != nil && f.emptied:
			l.amend(secret.key, Refused, reason)
		case f == nil && defined:
			l.report.add(Finding{What: variable, Verdict: Refused, Reason: reason})
		}
	}
}
