package amqtask

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Parse returns these errors when the command line asks for the help or the version instead of a task.
var (
	ErrHelp    = errors.New("help requested")
	ErrVersion = errors.New("version requested")
)

// Options holds the command line of a task.
type Options struct {
	ConfigFile string     // --config
	DataDirs   []string   // --data
	PID        int        // --pid, or 0
	Addresses  [][]string // for each --jmxurl and --amqurl that has ports, its local addresses as host:port

	Remote map[string]string // --url and the options of its login, by their names without dashes

	include, exclude     []string // MBean object names, with wildcards
	view                 []string // attributes to print; all if empty
	selectors            []string
	reset, dryRun, force bool
	invoke               string // an operation to invoke on each MBean instead of printing its attributes
	doubt                error  // why the command line is too unclear for a task that changes the broker
	args                 []string
}

// Parse parses a command line in ActiveMQ's syntax. It does not use a flag library, because none
// accepts options such as -QQueue=orders. Without a console's URL, options for credentials
// are accepted and ignored.
func Parse(args []string) (*Options, error) {
	o := &Options{Remote: map[string]string{}}
	var err error
	valued := map[string]func(string) error{
		"--view": func(v string) error { o.view = append(o.view, strings.Split(v, ",")...); return nil }, "--msgsel": o.addSelector,
		"--objname": func(v string) error { o.include = append(o.include, withDomain(v)); return nil }, "--xobjname": func(v string) error { o.exclude = append(o.exclude, withDomain(v)); return nil },
		"--config": func(v string) error { o.ConfigFile = v; return nil }, "--data": func(v string) error { o.DataDirs = append(o.DataDirs, v); return nil },
		"--jmxurl": o.addURL, "--amqurl": o.setBrokerURL, "--jmxuser": nil, "--jmxpassword": nil, "--pid": o.setPID,
		"--factory": nil, "--passwordFactory": nil, "--invoke": func(v string) error { o.invoke = v; return nil },
	}
	for _, name := range []string{"url", "user", "password", "password-file", "token-file", "ca-file"} {
		valued["--"+name] = func(v string) error { o.Remote[name] = v; return nil }
	}
	for i := 0; i < len(args); i++ {
		name, value, given := strings.Cut(args[i], "=")
		take, known := valued[name]
		switch {
		case args[i] == "--version":
			return nil, ErrVersion
		case args[i] == "-h" || args[i] == "-?" || args[i] == "--help":
			return nil, ErrHelp
		case known:
			if !given {
				if i++; i == len(args) {
					return nil, fmt.Errorf("%s requires a value", name)
				}
				if value = args[i]; optionWord.MatchString(value) {
					o.doubt = fmt.Errorf("%s requires a value, but an option follows: if that is the value, write %[1]s=VALUE", name)
				}
			}
			if strings.TrimSpace(value) == "" && (name == "--config" || name == "--url") {
				return nil, fmt.Errorf("%s is empty", name)
			}
			if take != nil {
				err = errors.Join(err, take(value))
			}
		case strings.HasPrefix(name, "-Q") && given:
			o.include = append(o.include, objectName(name[2:], value))
		case strings.HasPrefix(name, "-xQ") && given:
			o.exclude = append(o.exclude, objectName(name[3:], value))
		case strings.HasPrefix(name, "-V"):
			o.view = append(o.view, strings.Split(name[2:], ",")...)
		case name == "--reset":
			o.reset = true
		case args[i] == "--dry-run":
			o.dryRun = true
		case args[i] == "--force":
			o.force = true
		case name == "--jmxlocal":
		case strings.HasPrefix(name, "-"):
			return nil, fmt.Errorf("unrecognized option: %s", name)
		default:
			o.args = append(o.args, args[i])
		}
	}
	return o, err
}

// optionWord matches the options that can limit a task. An unset variable in a script puts one in the place of a value.
var optionWord = regexp.MustCompile(`^(--|-x?Q.*=|-[h?]$)`)

// setBrokerURL accepts a failover URL, which usually lists the nodes of this cluster, for the tasks that only read.
func (o *Options) setBrokerURL(address string) error {
	err := o.addURL(address)
	if strings.HasPrefix(address, "failover:") {
		o.doubt, err = errors.Join(o.doubt, err), nil
	}
	return err
}

func (o *Options) setPID(text string) (err error) {
	if o.PID, err = strconv.Atoi(text); err != nil || o.PID < 1 {
		return fmt.Errorf("--pid %q: expected the id of a process", text)
	}
	return nil
}

// addSelector adds a value of --msgsel. It rejects an empty value, which would select all messages.
// An unset variable in a script produces such a value.
func (o *Options) addSelector(text string) error {
	if strings.TrimSpace(strings.ReplaceAll(text, ",", "")) == "" {
		return errors.New("--msgsel requires a condition, such as \"JMSPriority>5\"")
	}
	o.selectors = append(o.selectors, text)
	return nil
}

// addURL rejects the address of another machine, which only --url selects.
func (o *Options) addURL(address string) error {
	if !urlHost.MatchString(address) {
		o.doubt = fmt.Errorf("%q is not a URL with a host: omit it, and select the node with --config or --data", address)
	}
	var local []string
	for _, m := range urlHost.FindAllStringSubmatch(address, -1) {
		if host := m[1]; !slices.Contains([]string{"localhost", "127.0.0.1", "[::1]", "0.0.0.0"}, host) {
			return fmt.Errorf("%s: tasks can query only the local node with this option; run the task on %s, or use --url http://%[2]s:8161", address, host)
		}
		if m[2] != "" {
			local = append(local, m[1]+m[2])
		}
	}
	if local != nil {
		o.Addresses = append(o.Addresses, local)
	}
	return nil
}

// urlHost matches each host and port of a URL that contains other URLs, as failover and JMX URLs do.
var urlHost = regexp.MustCompile(`://(?:[^/@,?]*@)?(\[[^]]*]|[^:/,?)]+)(:\d+)?`)

// withDomain adds ActiveMQ's JMX domain to an object name that has no domain.
func withDomain(name string) string {
	if before, _, _ := strings.Cut(name, "="); strings.Contains(before, ":") {
		return name
	}
	return "org.apache.activemq:" + name
}

// objectName returns the MBean object name for the option -Q<kind>=<name>.
func objectName(kind, name string) string {
	const broker = "org.apache.activemq:type=Broker,brokerName=*"
	switch strings.ToLower(kind) {
	case "queue", "topic":
		return broker + ",destinationType=" + strings.ToUpper(kind[:1]) + strings.ToLower(kind[1:]) + ",destinationName=" + name
	case "broker":
		return "org.apache.activemq:type=Broker,brokerName=" + name
	case "connector":
		return broker + ",connector=clientConnectors,connectorName=" + name
	case "networkconnector":
		return broker + ",connector=networkConnectors,networkConnectorName=" + name
	case "connection":
		return broker + ",connector=clientConnectors,connectorName=*,connectionViewType=clientId,connectionName=" + name
	}
	return broker + "," + kind + "=" + name + ",*"
}
