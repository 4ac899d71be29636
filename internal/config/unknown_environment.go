package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// The environment and the Java options also hold the settings of other programs. An unused variable or
// property is therefore refused only if it addresses the broker and suggests a restriction.

var (
	// kubernetesVariable matches the variables that Kubernetes defines for each service.
	kubernetesVariable = regexp.MustCompile(`_SERVICE_(HOST|PORT(_\w+)?)$|_PORT(_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?$`)

	// scriptVariable matches the variables of ActiveMQ's start script and of its clients whose names resemble a restriction.
	scriptVariable = regexp.MustCompile(`^ACTIVEMQ_(USER|USER_CLASSPATH|SSL_OPTS|ENCRYPTION_PASSWORD|CONNECTION_UR[IL])$`)

	// brokerProperty matches the system properties in the broker's namespaces.
	brokerProperty = regexp.MustCompile(`(?i)^((org\.apache\.)?activemq|amq|quorate)\.`)

	// generalProperty matches the system properties whose names belong to no particular program.
	generalProperty = regexp.MustCompile(`(?i)^(broker|transport|security|ssl|tls|auth)\.|^[^.]+$`)

	// commandProperty matches the login with which ActiveMQ's own commands connect to JMX.
	commandProperty = regexp.MustCompile(`^activemq\.jmx\.(user|password)$`)
)

// restrictingProperties are the system properties of Java and ZooKeeper that restrict access.
var restrictingProperties = strings.Fields(`java.security.auth.login.config java.security.properties javax.net.ssl.trustStore javax.net.ssl.keyStore
	jdk.tls.server.protocols jdk.tls.server.cipherSuites jdk.tls.client.protocols jdk.tls.client.cipherSuites
	com.sun.net.ssl.checkRevocation zookeeper.client.secure zookeeper.ssl.trustStore.location`)

// unknownVariables reports the variables that are meant for the broker and have no effect. It runs
// last, because a variable that the configuration refers to has an effect.
func (l *loader) unknownVariables() {
	// The function of a variable reports whether it restricts access. That takes long, and is rarely needed.
	always := func() bool { return true }
	known := map[string]func() bool{FileVariable: always}
	for _, k := range keys {
		if k.Env != "" {
			known[k.Env] = k.restrictsAccess
		}
	}
	for _, v := range []loginVariables{connectionLogin, webLogin, webAdminLogin, jmxLogin} {
		known[v.user], known[v.password] = always, always
	}
	for _, name := range slices.Sorted(maps.Keys(l.variables)) {
		if _, isKnown := known[name]; !isKnown && !l.usesVariable(name) {
			l.unknownVariable(name, known)
		}
	}
}

// usesVariable reports whether the configuration, a command, the start script or Kubernetes accounts for a variable.
func (l *loader) usesVariable(name string) bool {
	if l.consulted[name] || l.refersTo(name) || IsURLVariable(name) {
		return true
	}
	if kubernetesVariable.MatchString(name) || scriptVariable.MatchString(name) {
		return true
	}
	value := l.variables[name]
	if _, err := parseBool(value); err == nil {
		return false
	}
	// The shell may have copied the value into a Java option.
	return value != "" && slices.ContainsFunc(l.src.Options, func(option string) bool { return strings.HasSuffix(option, "="+value) })
}

// refersTo reports whether the configuration has a placeholder for name, even in a part that is ignored.
func (l *loader) refersTo(name string) bool {
	return l.isPlaceholder(name) || l.root != nil && hasPlaceholder(l.root, name)
}

// hasPlaceholder reports whether an attribute or a text in e or in its descendants refers to name.
func hasPlaceholder(e *element, name string) bool {
	in := func(text string) bool {
		return strings.Contains(text, "${"+name+"}") || strings.Contains(text, "${"+name+":")
	}
	return in(string(e.text)) || slices.ContainsFunc(e.attrs, func(a attribute) bool { return in(a.value) }) ||
		slices.ContainsFunc(e.children, func(child *element) bool { return hasPlaceholder(child, name) })
}

func (l *loader) unknownVariable(name string, known map[string]func() bool) {
	upper := strings.Replace(strings.ToUpper(name), "ACTIVE_MQ", "ACTIVEMQ", 1)
	prefix, rest, _ := strings.Cut(upper, "_")
	program := misspelt(prefix, []string{"QUORATE", "ACTIVEMQ", "AMQ"})
	if program == "" || distance(prefix, program) > 1 { // ACTIVE_ belongs to other programs
		return
	}
	var names []string // without the prefix
	for _, k := range slices.Sorted(maps.Keys(known)) {
		if own, ok := strings.CutPrefix(k, program+"_"); ok {
			names = append(names, own)
		}
	}
	f := Finding{What: name, Verdict: Ignored, Reason: "unknown variable"}
	_, wrongCase := known[upper]
	switch meant := nearest(rest, names); {
	case wrongCase && upper == strings.ToUpper(name):
		f.Reason = "variable names must be in upper case: " + upper
	case loginName.MatchString(asWords(rest)) && misspelt(rest, names) == "":
		f.Reason = fmt.Sprintf("this variable sets no login. Use %s and %s for clients, or %s and %s for the console",
			connectionLogin.user, connectionLogin.password, webLogin.user, webLogin.password)
	case meant != "":
		f.Reason += "; did you mean " + program + "_" + meant + "?"
	}
	meantRestricts := known[program+"_"+misspelt(rest, names)]
	switch restriction := suggestsRestriction(rest) || meantRestricts != nil && meantRestricts(); {
	case restriction && l.variables[name] != "":
		f.refuseRestriction()
	case !wrongCase && !strings.HasPrefix(name, envPrefix): // ActiveMQ's scripts and images have many other variables
		return
	}
	l.report.add(f)
}

// unknownProperties refuses the unused system properties that suggest a restriction, wherever they are defined.
func (l *loader) unknownProperties() {
	all := l.javaProperties()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] == "" || l.refersTo(name) || slices.Contains(restrictingProperties, name) {
			continue
		}
		f := Finding{What: "-D" + name, Reason: "the configuration does not use this property"}
		if meant := misspelt(name, restrictingProperties); meant != "" {
			f.Reason += "; did you mean " + meant + "?"
		} else if !l.addressesBroker(name) || !suggestsRestriction(name) || portDefinition.MatchString(name+"="+all[name]) {
			continue
		}
		f.refuseRestriction()
		l.report.Findings = slices.DeleteFunc(l.report.Findings, func(o Finding) bool { return o.What == f.What && o.Verdict == Ignored })
		l.report.add(f)
	}
}

// addressesBroker reports whether a system property is meant for the broker. A general name counts only
// in the broker's own options, because JAVA_TOOL_OPTIONS and its like serve every Java program.
func (l *loader) addressesBroker(name string) bool {
	if brokerProperty.MatchString(name) {
		return !commandProperty.MatchString(name)
	}
	_, inOptions := l.properties[name]
	_, defined := l.src.Define[name]
	return (inOptions || defined) && generalProperty.MatchString(name)
}
