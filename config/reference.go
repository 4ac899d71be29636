package config

import (
	"fmt"
	"slices"
	"strings"
)

// Reference gives the reference page, in Markdown, made from the table.
func Reference() string {
	var b strings.Builder
	b.WriteString(referenceHead)
	for rest := keys; len(rest) > 0; {
		section, _, _ := strings.Cut(rest[0].Name, ".")
		n := 1
		for n < len(rest) && strings.HasPrefix(rest[n].Name, section+".") {
			n++
		}
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", sectionTitles[section][0], sectionTitles[section][1])
		writeSection(&b, rest[:n])
		rest = rest[n:]
	}
	b.WriteString(referenceTail)
	return b.String()
}

// writeSection gives a key a chapter, or keys that stand in the file only a line
// each.
func writeSection(b *strings.Builder, keys []Key) {
	if slices.ContainsFunc(keys, func(k Key) bool { return k.Flag != "" || k.Env != "" }) {
		for _, k := range keys {
			writeKey(b, k)
		}
		return
	}
	b.WriteString("\n| key | in the file | type | default | |\n| --- | --- | --- | --- | --- |\n")
	for _, k := range keys {
		def := k.Without
		if k.Default != "" {
			def = "`" + k.Default + "`"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", k.Name, inFile(k), k.Type, def, k.Doc)
	}
}

// inFile gives what stands in the file for a key, without what is around it.
func inFile(k Key) string {
	var out []string
	for _, path := range k.XML {
		text, _, _ := strings.Cut(xmlExample(path), " in ")
		if !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return strings.Join(out, ", ")
}

func writeKey(b *strings.Builder, k Key) {
	fmt.Fprintf(b, "\n### `%s`\n\n%s\n\n", k.Name, k.Doc)
	fmt.Fprintf(b, "| | |\n| --- | --- |\n| type | %s |\n", k.Type)
	switch {
	case k.Default != "":
		fmt.Fprintf(b, "| default | `%s` |\n", k.Default)
	case k.Without != "":
		fmt.Fprintf(b, "| default | %s |\n", k.Without)
	}
	if k.Flag != "" {
		fmt.Fprintf(b, "| flag | `--%s` |\n", k.Flag)
	}
	if k.Env != "" {
		fmt.Fprintf(b, "| variable | `%s` |\n", k.Env)
	}
	for _, path := range k.XML {
		fmt.Fprintf(b, "| file | %s |\n", xmlExample(path))
	}
	fmt.Fprintf(b, "| since | %s |\n", k.Since)
}

// xmlExample turns a path of the table into what stands in the file.
func xmlExample(path string) string {
	element, attr, isAttribute := strings.Cut(path, "@")
	within := ""
	if i := strings.LastIndexByte(element, '/'); i >= 0 {
		within, element = element[:i], element[i+1:]
		within = " in `" + within + "`"
	}
	if _, option, ok := strings.Cut(attr, "?"); ok {
		return fmt.Sprintf("`<%s uri=\"…?%s=…\">`%s", element, option, within)
	}
	if !isAttribute {
		return fmt.Sprintf("`<%s>`%s", element, within)
	}
	return fmt.Sprintf("`<%s %s=\"…\">`%s", element, attr, within)
}

const referenceHead = `# Configuration

<!-- Made by "quorate config reference" from the table in config/keys.go. Change the table, not this page. -->

A node is configured by ActiveMQ's ` + "`activemq.xml`" + `, by variables of the environment, and by flags; the later win over
the earlier. Where no file is named, ` + "`conf/activemq.xml`" + ` of the installation counts ([operations.md](operations.md#where-the-files-are)).
Without any of them it is a node alone that only its own machine can reach.

	quorate start --config conf/activemq.xml --data /var/lib/quorate
	quorate config check conf/activemq.xml

` + "`quorate config check`" + ` tells for each element and attribute of a file whether it is

* **honoured**: it means what it means in ActiveMQ;
* **mapped**: it means something close, or stronger, and the reason says what;
* **ignored**: it has no effect, and the reason says why; a name that nobody knows gets the nearest one that is known;
* **refused**: taking it up or leaving it out would break a promise. A node does not start with such a line.

## Types

| type | as it is written |
| --- | --- |
| size | a number of bytes, or with ` + "`kb`, `mb`, `gb`, `tb`" + ` of 1024: ` + "`64 mb`, `0.5 gb`" + ` |
| duration | ` + "`500 ms`, `2s`, `1m30s`, `5 min`, `1 day`" + `, or a number of milliseconds |
| address | ` + "`host:port` or `tcp://host:port`" + `; port 0 takes a free one |
| list | separated by commas; addresses also by semicolons, blanks or line breaks |
| true or false | as it says |
| path | relative ones to the working directory |
| pattern | the name of a destination, in which ` + "`*` is one element and `>` the rest" + ` |
| element | one of the elements that the table names |

` + "`${name}` and `${name:default}`" + ` in the file are replaced. ` + "`-Dname=value`" + ` of the command line always wins. Then come the property files and the
properties of the Spring configurer, and the environment, in which ` + "`-Dname=value` of `ACTIVEMQ_OPTS`" + ` comes first. As in Spring, the newer configurers
(` + "`PropertySourcesPlaceholderConfigurer`, `<context:property-placeholder>`" + `) ask the environment before the files, where they also find
` + "`a.b` as `A_B`" + `; the older one asks it after them. At last come the names that ActiveMQ's start script defines
(` + "`activemq.data`, `activemq.conf`, `activemq.base`, `activemq.home`" + `).

Of Spring's expressions those are read that name a variable or a property, such as ` + "`#{systemEnvironment['PORT'] ?: '61616'}`, `#{systemProperties['name']}`" + `
and ` + "`#{depot.port}`" + ` of a ` + "`<util:properties id=\"depot\">`" + `. Any other is refused.

` + "`<import>`" + ` reads other Spring files: brokers, policies and property files may lie there.

Capitals do not matter in the names of elements and attributes. An element in the wrong place is refused, and so is an
unknown attribute where the element would mean something else without it.
`

const referenceTail = `
## What else a file may contain

Other elements and attributes of ActiveMQ are known and reported, each with its reason. Stores in a database
and Java classes of your own are refused: leaving them out would lose what was meant to be kept, or open what was meant to be closed.
`

var sectionTitles = map[string][2]string{
	"broker":        {"The node", "Where a node lives and what it may take."},
	"store":         {"The store and the cluster", "`<replicatedLevelDB>` makes a node one of a cluster; `<kahaDB>` and `<levelDB>` make it one alone, with the same store."},
	"stomp":         {"STOMP", "A connector outside the file."},
	"amqp":          {"AMQP", "AMQP 1.0. A connector outside the file."},
	"mqtt":          {"MQTT", "MQTT 3.1, 3.1.1 and 5. A connector outside the file."},
	"openwire":      {"OpenWire", "The protocol of ActiveMQ's own clients. A connector outside the file."},
	"connector":     {"Connectors of the file", "Options in the URI of a `<transportConnector>`, each its own."},
	"ssl":           {"TLS", "Attributes of the `<sslContext>` in the `<sslContext>` of the broker, for connectors as `ssl://`, `stomp+ssl://` and `auto+ssl://`, for links between nodes and for ZooKeeper. The files are read again when they change. See [access.md](access.md#tls)."},
	"network":       {"Networks of brokers", "Attributes of a `<networkConnector>`, options in its URI, and the lists of destinations in it. `static:(tcp://a:61616,tcp://b:61616)` is two brokers, `masterslave:(…)` and `static:(failover:(…))` are one with several nodes. See [networks.md](networks.md)."},
	"console":       {"Monitoring and management", "Port 8161: see [management.md](management.md)."},
	"usage":         {"Limits of the broker", "`<systemUsage>`."},
	"login":         {"Logins", "Attributes of the `simpleAuthenticationPlugin`, and of `jaasAuthenticationPlugin`, `jaasCertificateAuthenticationPlugin` and `jaasDualAuthenticationPlugin`. A broker has one of them, or everybody gets in."},
	"user":          {"Users", "An `<authenticationUser>` of the `simpleAuthenticationPlugin`."},
	"permission":    {"Permissions", "An `<authorizationEntry>` of the `authorizationPlugin`, for the queues or topics that its pattern matches. All entries that match hold together, `<defaultEntry>` among them: each adds groups, and none takes away. `<tempDestinationAuthorizationEntry>` is for temporary destinations; without it they are everybody's."},
	"directory":     {"Permissions in a directory", "Attributes of the `<cachedLDAPAuthorizationMap>` of an `authorizationPlugin`. See [access.md](access.md#permissions-in-a-directory)."},
	"messaging":     {"Messages", "Attributes of `<broker>` and of plugins that concern messages."},
	"policy":        {"Policies of destinations", "Attributes of a `<policyEntry>` and of the elements in it. It holds for the destinations that its pattern matches: `.` separates, `*` is one element, `>` the rest; `tempQueue=\"true\"` and `tempTopic=\"true\"` are for temporary ones. The most specific entry holds, alone: what it does not say is not taken from another one. `<defaultEntry>` is for what no entry matches. `quorate explain queue NAME` tells what holds for a destination, and where each value comes from."},
	"interceptor":   {"Header interceptors", "Attributes of `<headerMessageInterceptorStrategy>` in the `<messageInterceptorStrategy>` of a `<policyEntry>`."},
	"redelivery":    {"Redelivery", "Attributes of a `<redeliveryPolicy>` of the `redeliveryPlugin`. Its entries are chosen like those of policies, and replace what the policy says of redeliveries."},
	"virtualTopic":  {"Virtual topics", "A `<virtualTopic>`. As in ActiveMQ, `<destinationInterceptors>` replaces the default, which makes `VirtualTopic.>` virtual."},
	"composite":     {"Composite destinations", "A `<compositeQueue>` or `<compositeTopic>`."},
	"forward":       {"Where they forward to", "An element in `<forwardTo>`."},
	"mirroredQueue": {"Mirrored queues", "`<mirroredQueue>` copies every message of every queue to a topic."},
	"log":           {"The log", "Lines in ActiveMQ's pattern, or JSON."},
}
