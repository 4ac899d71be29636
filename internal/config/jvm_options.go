package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/zone"
)

// A javaOption is a JVM option that has no effect in Quorate. An option with an empty reason is not
// reported.
type javaOption struct{ prefix, reason string }

const (
	noAgent  = "Java agents cannot be loaded: for monitoring, use `quorate status --json` and `quorate cluster status --json`"
	noBeans  = "there is no JMX: use `quorate status`, `quorate cluster status` and `quorate queue`"
	noLog4j  = "logging is configured with --log-level, --log-format and --log-file"
	byScript = "the start script overrides this property: set the variable %s"
)

// javaOptions is searched in order, and the first matching prefix applies.
var javaOptions = []javaOption{
	{"-javaagent:", noAgent},
	{"-agentlib:jdwp", "there is no JVM to debug: use --log-level debug for more detail"},
	{"-Xrunjdwp", "there is no JVM to debug: use --log-level debug for more detail"},
	{"-Xdebug", ""},
	{"-agentlib:", noAgent},
	{"-agentpath:", noAgent},
	{"-Dcom.sun.management.jmxremote.", noBeans},
	{"-Dcom.sun.management.jmxremote", ""},
	{"-Dlog4j", noLog4j},
	{"-XX:MaxRAM", "use --memory to set the memory limit of the node"},
	{"-Dactivemq.home=", fmt.Sprintf(byScript, "ACTIVEMQ_HOME")},
	{"-Dactivemq.base=", fmt.Sprintf(byScript, "ACTIVEMQ_BASE")},
	{"-Dactivemq.conf=", fmt.Sprintf(byScript, "ACTIVEMQ_CONF")},
	{"-Dactivemq.data=", fmt.Sprintf(byScript, "ACTIVEMQ_DATA")},
}

// jvmPropertyPrefixes are the prefixes of properties that only Java or ActiveMQ's own code reads.
var jvmPropertyPrefixes = []string{"java.", "javax.", "sun.", "com.sun.", "jdk.", "file.encoding", "org.apache.activemq.", zkPrefix, "activemq.classpath", "hawtio.", "jetty.", "user."}

// options reads the JVM options: the properties for ${name}, the heap size and the time zone.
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
	l.timeZone()
}

// maximumHeap reads -Xmx, which sets the memory limit unless broker.memory is set.
func (l *loader) maximumHeap(word, text string) {
	n, ok := javaSize(text)
	if !ok {
		l.report.add(Finding{What: word, Verdict: Ignored, Reason: "expected a size such as -Xmx1g", option: true})
		return
	}
	l.heap = max(n, 64*mib)
	l.report.add(Finding{What: word, Verdict: Mapped, Reason: "sets the node's memory limit, like --memory", key: "broker.memory"})
}

// reportOverriddenHeap corrects the finding of -Xmx if the memory limit has another source.
func (l *loader) reportOverriddenHeap() {
	for i := range l.report.Findings {
		if f := &l.report.Findings[i]; f.Verdict == Mapped && strings.HasPrefix(f.What, "-Xmx") && l.heap != l.target.cfg.MemoryLimit {
			f.Verdict, f.Reason, f.option = Ignored, "--memory, GOMEMLIMIT or a lower limit of the container takes precedence", true
		}
	}
}

// javaSize parses a size in Java's notation, such as 512m or 1G.
func javaSize(text string) (int64, bool) {
	shift := 0
	if i := strings.IndexAny("kmgt", strings.ToLower(text[max(len(text)-1, 0):])); i >= 0 && text != "" {
		text, shift = text[:len(text)-1], 10*(i+1)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n << shift, err == nil && n > 0 && n<<shift>>shift == n
}

// timeZone reads user.timezone, which takes precedence over TZ. The program has applied TZ when it started.
func (l *loader) timeZone() {
	const unknown = "the time zone is unknown: expected a name such as Europe/Berlin, or an offset such as "
	if name := l.properties["user.timezone"]; name != "" {
		f := Finding{What: "-Duser.timezone=" + name, Reason: "sets the time zone of the log and of cron schedules"}
		if l.target.cfg.Zone = zone.Java(name); l.target.cfg.Zone == nil {
			f.Verdict, f.Reason, f.option = Ignored, unknown+"GMT+8", true
		}
		l.report.add(f)
	}
	if value, _ := l.env("TZ"); l.target.cfg.Zone == nil && zone.Variable(value) == nil {
		l.report.add(Finding{What: "TZ=" + value, Verdict: Ignored, Reason: unknown + "CST-8", option: true})
	}
}

// unusedOptions reports properties that neither the file nor Java would use.
func (l *loader) unusedOptions(used map[string]bool) {
	for _, word := range l.src.Options {
		name, _, _ := strings.Cut(strings.TrimPrefix(word, "-D"), "=")
		if _, known := l.properties[name]; !known || !strings.HasPrefix(word, "-D") || used[name] ||
			slices.ContainsFunc(jvmPropertyPrefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			continue
		}
		l.report.add(Finding{What: "-D" + name, Verdict: Ignored, Reason: "the configuration does not use this property", option: true})
	}
}
