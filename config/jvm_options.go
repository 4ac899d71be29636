package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A javaOption is what becomes of an option for the virtual machine of Java that has
// no effect here. An empty reason: nobody misses it.
type javaOption struct{ prefix, reason string }

const (
	noAgent  = "there is no Java here that could load it: `quorate status --json` and `quorate cluster status --json` tell monitors how the node is"
	noBeans  = "there is no JMX: use `quorate status`, `quorate cluster status` and `quorate queue`"
	noLog4j  = "the log is set by --log-level, --log-format and --log-file"
	byScript = "the start script sets it itself, behind this: set the variable %s"
)

// javaOptions are in the order in which they are looked for.
var javaOptions = []javaOption{
	{"-javaagent:", noAgent},
	{"-agentlib:jdwp", "there is no Java here to debug: --log-level debug tells more"},
	{"-Xrunjdwp", "there is no Java here to debug: --log-level debug tells more"},
	{"-Xdebug", ""},
	{"-agentlib:", noAgent},
	{"-agentpath:", noAgent},
	{"-Dcom.sun.management.jmxremote.", noBeans},
	{"-Dcom.sun.management.jmxremote", ""},
	{"-Dlog4j", noLog4j},
	{"-XX:MaxRAM", "the memory of the node is set by --memory"},
	{"-Dactivemq.home=", fmt.Sprintf(byScript, "ACTIVEMQ_HOME")},
	{"-Dactivemq.base=", fmt.Sprintf(byScript, "ACTIVEMQ_BASE")},
	{"-Dactivemq.conf=", fmt.Sprintf(byScript, "ACTIVEMQ_CONF")},
	{"-Dactivemq.data=", fmt.Sprintf(byScript, "ACTIVEMQ_DATA")},
}

// harmless begin names of properties that only Java itself, or ActiveMQ's own code, asks for.
var jvmPropertyPrefixes = []string{"java.", "javax.", "sun.", "com.sun.", "jdk.", "file.encoding", "org.apache.activemq.", zkPrefix, "activemq.classpath", "hawtio.", "jetty.", "user."}

// options takes up the options for Java: properties for ${name}, the memory, the time zone.
func (l *loader) options() {
	l.properties = map[string]string{}
	for _, word := range l.src.Options {
		if i := slices.IndexFunc(javaOptions, func(o javaOption) bool { return strings.HasPrefix(word, o.prefix) }); i >= 0 {
			if reason := javaOptions[i].reason; reason != "" {
				l.report.add(Finding{What: masked(word), Verdict: Ignored, Reason: reason, option: true})
			}
			continue
		}
		if text, ok := strings.CutPrefix(word, "-Xmx"); ok {
			l.maximumHeap(word, text)
			continue
		}
		name, value, _ := strings.Cut(word, "=")
		if name, ok := strings.CutPrefix(name, "-D"); ok && name != "" {
			l.properties[name] = value
		}
	}
	if zone := l.properties["user.timezone"]; zone != "" {
		l.zone(zone)
	}
}

// maximumHeap is what the process keeps below, unless broker.memory says so.
func (l *loader) maximumHeap(word, text string) {
	n, ok := javaSize(text)
	if !ok {
		l.report.add(Finding{What: word, Verdict: Ignored, Reason: "want a size such as -Xmx1g", option: true})
		return
	}
	l.heap = max(n, 64*mib)
	l.report.add(Finding{What: word, Verdict: Mapped, Reason: "the memory that the node keeps below, as with --memory", key: "broker.memory"})
}

// javaSize reads a size as Java writes it: 512m, 1G.
func javaSize(text string) (int64, bool) {
	shift := 0
	if i := strings.IndexAny("kmgt", strings.ToLower(text[max(len(text)-1, 0):])); i >= 0 && text != "" {
		text, shift = text[:len(text)-1], 10*(i+1)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n << shift, err == nil && n > 0 && n<<shift>>shift == n
}

func (l *loader) zone(name string) {
	f := Finding{What: "-Duser.timezone=" + name, Reason: "of the log, and of messages that are sent at a time of the day"}
	zone, err := time.LoadLocation(name)
	if err != nil {
		f.Verdict, f.Reason, f.option = Ignored, "want a name such as Europe/Berlin", true
	} else {
		l.target.cfg.Zone = zone
	}
	l.report.add(f)
}

// unusedOptions tells of properties that neither the file nor Java asks for.
func (l *loader) unusedOptions(used map[string]bool) {
	for _, word := range l.src.Options {
		name, _, _ := strings.Cut(strings.TrimPrefix(word, "-D"), "=")
		if _, known := l.properties[name]; !known || !strings.HasPrefix(word, "-D") || used[name] ||
			slices.ContainsFunc(jvmPropertyPrefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			continue
		}
		l.report.add(Finding{What: "-D" + name, Verdict: Ignored, Reason: "nothing in the file uses it", option: true})
	}
}
