package effects

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/config"
)

// A setup is the configuration of one node of a scenario.
type setup struct {
	name    string
	broker  element
	scheme  string // scheme of the connector under test; if empty, the protocol's scheme
	options string // URI options of that connector
	bridges string // attributes of the connector for bridges
	flags   []string
	files   map[string]string
	process bool // the node runs as a separate process
	disk    bool // the store is on the real disk
	manual  bool // a step starts the node
}

// An element is an XML element. Its attributes are text.
type element struct {
	name, attributes string
	children         []*element
}

// abbreviations are short names for the start of an element path.
var abbreviations = map[string]string{
	"broker":      "",
	"policy":      "destinationPolicy/policyMap/defaultEntry/policyEntry",
	"entries":     "destinationPolicy/policyMap/policyEntries",
	"shared":      "destinationPolicy/policyMap/defaultEntry/policyEntry/deadLetterStrategy/sharedDeadLetterStrategy",
	"individual":  "destinationPolicy/policyMap/defaultEntry/policyEntry/deadLetterStrategy/individualDeadLetterStrategy",
	"interceptor": "destinationPolicy/policyMap/defaultEntry/policyEntry/messageInterceptorStrategy/headerMessageInterceptorStrategy",
	"redelivery":  "plugins/redeliveryPlugin/redeliveryPolicyMap/redeliveryPolicyMap/defaultEntry/redeliveryPolicy",
	"virtual":     "destinationInterceptors/virtualDestinationInterceptor/virtualDestinations",
	"usage":       "systemUsage/systemUsage",
	"store":       "persistenceAdapter/replicatedLevelDB",
	"ssl":         "sslContext/sslContext",
	"connector":   "transportConnectors/transportConnector",
	"network":     "networkConnectors/networkConnector",
	"user":        "plugins/simpleAuthenticationPlugin/users/+authenticationUser",
	"permission":  "plugins/authorizationPlugin/map/authorizationMap/authorizationEntries/+authorizationEntry",
	"directory":   "plugins/authorizationPlugin/map/cachedLDAPAuthorizationMap",
}

// add adds attributes to the element at a path, and creates the elements that are missing. A name
// with the prefix + always creates a new element.
func (e *element) add(path, attributes string) {
	first, rest, _ := strings.Cut(path, "/")
	if long, ok := abbreviations[first]; ok {
		path = long + "/" + rest
	}
	for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
		name, fresh := strings.CutPrefix(name, "+")
		var child *element
		for _, c := range e.children {
			if c.name == name && !fresh {
				child = c
			}
		}
		if child == nil {
			child = &element{name: name}
			e.children = append(e.children, child)
		}
		e = child
	}
	e.attributes += " " + attributes
}

func (e *element) String() string {
	text := "<" + e.name + strings.ReplaceAll(e.attributes, "&", "&amp;") + ">\n"
	for _, c := range e.children {
		text += c.String()
	}
	return text + "</" + e.name + ">\n"
}

// parse divides lines into the setups of the nodes and the steps.
func parse(lines []string) (setups []*setup, steps []string) {
	add := func(name string) *setup {
		setups = append(setups, &setup{name: name, broker: element{name: "broker"}, files: map[string]string{}})
		setups[len(setups)-1].broker.add("connector", "") // the first connector is the one under test
		return setups[len(setups)-1]
	}
	current := func() *setup {
		if setups == nil {
			return add("a")
		}
		return setups[len(setups)-1]
	}
	for _, line := range lines {
		word, rest, _ := strings.Cut(line, " ")
		first, others, _ := strings.Cut(rest, " ")
		switch word {
		case "node":
			s := add(first)
			s.process, s.disk, s.manual = strings.Contains(others, "process"), strings.Contains(others, "disk"), strings.Contains(others, "manual")
		case "set": // see execute
		case "xml":
			current().broker.add(first, others)
		case "scheme":
			current().scheme = rest
		case "options":
			current().options = rest
		case "bridges":
			current().bridges = rest
		case "flags":
			current().flags = append(current().flags, strings.Fields(rest)...)
		case "file":
			current().files[first] += others + "\n"
		default:
			steps = append(steps, line)
		}
	}
	current()
	return setups, steps
}

// write writes the configuration files into dir. Clients use the connector "test", and bridges the connector "bridges".
func (s *setup) write(dir, protocol string, expand func(string) string) (config.Sources, error) {
	scheme := strings.Replace(cmp.Or(s.scheme, "*"), "*", strings.Replace(protocol, "openwire", "tcp", 1), 1)
	s.broker.children[0].children[0].attributes += ` name="test" uri="` + strings.Replace(scheme, "tcp+ssl", "ssl", 1) + "://127.0.0.1:0?" + s.options + `"`
	s.broker.add("transportConnectors/+transportConnector", `name="bridges" uri="tcp://127.0.0.1:0" `+s.bridges)
	for name, value := range map[string]string{"brokerName": s.name, "dataDirectory": dir} {
		if !strings.Contains(s.broker.attributes, name+"=") {
			s.broker.add("broker", name+`="`+value+`"`)
		}
	}
	s.files["activemq.xml"] = s.broker.String()
	if !slices.ContainsFunc(s.flags, func(f string) bool { return strings.HasPrefix(f, "--console=") }) {
		s.flags = append(s.flags, "--console=off")
	}
	src := config.Sources{File: filepath.Join(dir, "activemq.xml"), Flags: map[string]string{}}
	for _, flag := range s.flags {
		name, value, _ := strings.Cut(strings.TrimPrefix(flag, "--"), "=")
		src.Flags[name] = expand(value)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return src, err
	}
	for name, text := range s.files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(expand(text)), 0o600); err != nil {
			return src, err
		}
	}
	return src, nil
}
