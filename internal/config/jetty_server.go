package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// serverBean reads the Jetty configuration of ActiveMQ 6.3. In that layout, jetty-spring.properties
// lists files in Jetty's own XML format, and also holds the values for their <Property> elements.
func (j *jetty) serverBean(o *jettyObject) {
	defer j.l.props.enterJava()()
	builtin := j.l.props.builtin
	conf := cmp.Or(j.text(o, "jettyConfDirectory"), builtin["activemq.conf"])
	dir := cmp.Or(j.text(o, "jettyXmlDirectory"), filepath.Join(conf, "jetty"))
	path, given := filepath.Join(conf, "jetty-spring.properties"), map[string]string{}
	if err := readProperties(path, given); err != nil {
		j.refuse(o, err.Error())
		return
	}
	j.l.target.access.files = append(j.l.target.access.files, path)
	j.propertiesUsed = map[string]bool{}
	j.properties = map[string]string{
		"httpEnabled": strconv.FormatBool(o.take("httpEnabled") == nil || j.flag(o, "httpEnabled")), "httpsEnabled": strconv.FormatBool(j.flag(o, "httpsEnabled")),
		"activemq.home": builtin["activemq.home"], "activemq.base": builtin["activemq.base"],
		"jetty.home": builtin["activemq.home"], "jetty.base": builtin["activemq.base"],
	}
	maps.Copy(j.properties, given)
	if host, _ := j.l.props.lookup("jetty.host"); host != "" {
		for _, name := range []string{"jetty.http.host", "jetty.ssl.host"} {
			if isLoopback(net.JoinHostPort(strings.Trim(host, "[]"), "0")) || given[name] == "" || given[name] == "0.0.0.0" { // ActiveMQ 6.3 ignores jetty.host, so it must not open the port further
				j.properties[name] = host
			}
		}
	}

	defer func(beans map[string]*jettyObject) { j.byID = beans }(j.byID)
	j.byID = map[string]*jettyObject{} // these files do not share Spring's ids
	j.xmlFiles(o, dir, j.property("jettyXmlFiles"))
	j.noPorts = true
	for _, p := range []struct{ enabled, files, standard string }{
		{"httpEnabled", "jettyHttpXmlFiles", standardHTTP}, {"httpsEnabled", "jettyHttpsXmlFiles", standardHTTPS},
	} {
		files := j.property(p.files)
		if value := j.property(p.enabled); value != j.properties[p.enabled] && strings.EqualFold(value, "true") {
			j.refuse(o, p.enabled+" ends with a space, so ActiveMQ reads it as false: remove the space")
		} else if !strings.EqualFold(value, "true") {
			continue
		}
		j.noPorts = false
		if j.xmlFiles(o, dir, files); files == "" {
			j.standardConnector(o, p.standard)
		}
	}
	j.xmlFiles(o, dir, j.property("jettyExtraXmlFiles")+","+j.text(o, "webAppsContext"))
	if server := j.byID["Server"]; server != nil {
		server.started = true
	}

	for _, name := range slices.Sorted(maps.Keys(given)) {
		isTLS := strings.HasPrefix(name, "jetty.ssl") && !strings.EqualFold(j.properties["httpsEnabled"], "true")
		if !j.propertiesUsed[name] && !isTLS {
			j.l.report.add(Finding{Line: o.line, What: "jetty-spring.properties " + clip(name), Verdict: Ignored, Reason: "none of the listed XML files uses it"})
		}
	}
}

// The default connectors, which apply if jetty-spring.properties enables HTTP or HTTPS but lists no
// XML files for it.
const (
	standardHTTP = `<New class="org.eclipse.jetty.server.ServerConnector">
		<Set name="host" property="jetty.http.host"/><Set name="port"><Property name="jetty.http.port" default="8080"/></Set></New>`
	standardHTTPS = `<New class="org.eclipse.jetty.server.ServerConnector">
		<Set name="host" property="jetty.ssl.host"/><Set name="port"><Property name="jetty.ssl.port" default="8443"/></Set>
		<Arg><New class="org.eclipse.jetty.util.ssl.SslContextFactory"/></Arg></New>`
)

func (j *jetty) standardConnector(bean *jettyObject, text string) {
	root, err := parseTree([]byte(strings.ReplaceAll(text, "\n", "")))
	if err != nil {
		panic(err) // the text is a constant
	}
	root.shiftLines(bean.line - 1)
	for _, factory := range j.xmlObject(root).links["part"] {
		for _, name := range slices.Sorted(maps.Keys(j.properties)) {
			if setting, ok := strings.CutPrefix(name, "jetty.sslContext."); ok {
				value := j.property(name)
				if strings.HasSuffix(setting, "Path") {
					value = resolvePath(j.properties["jetty.base"], value)
				}
				j.run(factory, &jettyCall{name: setting, line: bean.line, args: []jettyValue{{text: value}}})
			}
		}
	}
}

func resolvePath(base, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(base, path)
}

func (j *jetty) property(name string) string {
	j.propertiesUsed[name] = true
	return strings.TrimSpace(j.properties[name])
}

// xmlFiles reads a comma-separated list of files in Jetty's format.
func (j *jetty) xmlFiles(bean *jettyObject, dir, list string) {
	for _, name := range parseList(list) {
		path := resolvePath(dir, name)
		j.l.target.access.files = append(j.l.target.access.files, path) // the file may restrict the console
		root, err := j.l.readXML(path)
		if err != nil {
			j.refuse(bean, err.Error())
			continue
		}
		bean.calls = append(bean.calls, xmlSyntax.check(root)...)
		if o := j.byID[root.attr("id")]; o != nil {
			j.configure(o, root)
		} else {
			j.xmlObject(root)
		}
	}
}

const (
	xmlStatements = " <Set> <Call> <New> <Ref>"
	xmlItems      = " <New> <Ref> <Array> <Property> <SystemProperty> <Env> <Call> <Get> <Map>"
	xmlLookup     = "name deprecated default <Default>"
)

var xmlSyntax = jettySyntax{
	"Configure": "id class <Arg>" + xmlStatements,
	"New":       "id class arg <Arg>" + xmlStatements,
	"Ref":       "id refid" + xmlStatements,
	"Set":       "name type property" + xmlItems,
	"Call":      "id class name arg <Arg>",
	"Get":       "id class name",
	"Arg":       "name type" + xmlItems,
	"Array":     "type <Item>",
	"Map":       "<Entry>",
	"Entry":     "<Item>",
	"Item":      "type" + xmlItems,
	"Default":   "type" + xmlItems,
	"Property":  xmlLookup, "SystemProperty": xmlLookup, "Env": xmlLookup,
}

// readXML reads and parses an additional XML file. It registers the file in the report, so that
// findings can refer to its lines.
func (l *loader) readXML(path string) (*element, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return l.addXML(path, filepath.Base(path), data)
}

// addXML parses a document from the file at path. Findings refer to the document by name.
func (l *loader) addXML(path, name string, data []byte) (*element, error) {
	if len(l.report.imported) >= maxImports {
		return nil, fmt.Errorf("more than %d files are imported", maxImports)
	}
	l.markRead(path)
	l.report.imported = append(l.report.imported, name)
	root, err := l.parse(data, len(l.report.imported)*fileLineStride)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return root, nil
}

func (j *jetty) xmlObject(e *element) *jettyObject {
	args := j.xmlArguments(e) // they may refer to an earlier object with the same id
	o := j.newObject(cmp.Or(e.attr("class"), "java.lang.Object"), e.attr("id"), e.line)
	j.construct(o, args)
	j.configure(o, e)
	return o
}

// configure applies the children of <Configure>, <New> or <Ref> to an object.
func (j *jetty) configure(o *jettyObject, e *element) {
	for _, c := range e.children {
		switch name, property := c.attr("name"), c.attr("property"); {
		case c.name == "Set":
			if _, defined := j.properties[property]; property != "" && !defined {
				continue
			}
			call := newCall("set"+name, c.line, j.xmlValues(c)...)
			if value := j.property(property); property != "" && (len(call.args) == 0 || call.args[0].null) {
				call.args, call.inList = []jettyValue{{text: value}}, false
			}
			j.run(o, call)
		case c.name == "Call" && (c.attr("class") != "" || j.byID[c.attr("id")] != nil || name == "start"):
			j.refuseElement(c)
		case c.name == "Call":
			j.run(o, newCall(name, c.line, argumentsOf(j.xmlArguments(c))...))
		case c.name == "New", c.name == "Ref":
			j.xmlValue(c)
		}
	}
}

// xmlArguments returns the arguments of a <Call> or a constructor.
func (j *jetty) xmlArguments(e *element) (args []*jettyCall) {
	for _, text := range parseList(e.attr("arg")) {
		args = append(args, newCall("", e.line, jettyValue{text: text}))
	}
	for _, c := range e.children {
		if c.name == "Arg" {
			args = append(args, newCall(c.attr("name"), c.line, j.xmlValues(c)...))
		}
	}
	return args
}

// xmlValues returns the values inside <Set>, <Arg> or <Item>. Several parts are joined to one text.
func (j *jetty) xmlValues(e *element) []jettyValue {
	switch blank := trimmedText(e) == ""; {
	case blank && len(e.children) == 0:
		return []jettyValue{{null: !strings.HasSuffix(e.attr("type"), "String")}}
	case blank && len(e.children) == 1:
		return j.xmlValue(e.children[0])
	}
	var text strings.Builder
	var err error
	from := 0
	for _, c := range e.children {
		if part := j.xmlValue(c); len(part) == 1 && (part[0].null || j.isText(part[0])) {
			text.WriteString(string(e.text[from:c.offset]) + part[0].text)
		} else {
			err = fmt.Errorf("<%s> is not supported as a part of a text", clip(c.name))
		}
		from = c.offset
	}
	return []jettyValue{{text: strings.TrimSpace(text.String() + string(e.text[from:])), err: err}}
}

func (j *jetty) xmlValue(e *element) (values []jettyValue) {
	switch e.name {
	case "New":
		return []jettyValue{{object: j.xmlObject(e)}}
	case "Ref": // the id may name another object later
		id := cmp.Or(e.attr("refid"), e.attr("id"))
		if o := j.byID[id]; o != nil {
			j.configure(o, e)
			return []jettyValue{{object: o}}
		}
		if len(e.children) > 0 {
			j.refuseElement(e)
		}
		return []jettyValue{{err: fmt.Errorf("the object %q is not defined before this line", clip(id))}}
	case "Property", "SystemProperty", "Env":
		return j.xmlProperty(e)
	case "Call", "Get":
		return j.xmlStatic(e)
	case "Item":
		return j.xmlValues(e)
	}
	for _, c := range e.children { // of a collection
		values = append(values, j.xmlValue(c)...)
	}
	return values
}

func (j *jetty) xmlProperty(e *element) []jettyValue {
	for _, name := range parseList(e.attr("name") + "," + e.attr("deprecated")) {
		value, defined := j.properties[name]
		switch e.name {
		case "Property":
			j.propertiesUsed[name] = true
		case "SystemProperty":
			value, defined = j.l.props.lookup(name)
		default:
			value, defined = j.l.env(name)
		}
		if defined {
			return []jettyValue{{text: strings.TrimSpace(value)}}
		}
	}
	if len(e.children) > 0 {
		return j.xmlValues(e.children[0])
	}
	return []jettyValue{{text: e.attr("default"), null: !slices.ContainsFunc(e.attrs, func(a attribute) bool { return a.name == "default" })}}
}

// xmlStatic evaluates a static <Call> or <Get>. It implements csvSplit and resolvePath, which
// ActiveMQ's default files use. Any other static method or field becomes a jettyObject, which
// jettyClasses then accepts or refuses.
func (j *jetty) xmlStatic(e *element) (values []jettyValue) {
	args := argumentsOf(j.xmlArguments(e))
	known := strings.HasPrefix(e.attr("class"), "org.eclipse.jetty.") && !slices.ContainsFunc(args, func(v jettyValue) bool { return v.err != nil || v.object != nil || v.ref != "" })
	switch name := e.attr("name"); {
	case known && name == "csvSplit" && len(args) == 1:
		for _, text := range parseList(args[0].text) {
			values = append(values, jettyValue{text: text})
		}
		return values
	case known && name == "resolvePath" && len(args) == 2:
		return []jettyValue{{text: resolvePath(args[0].text, args[1].text)}}
	}
	o := j.newObject(e.attr("class"), e.attr("id"), e.line)
	o.factory, o.args = e.attr("name"), args
	return []jettyValue{{object: o}}
}
