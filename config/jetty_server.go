package config

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// serverBean reads the Jetty configuration of ActiveMQ 6.3. In that layout, jetty-spring.properties
// lists files in Jetty's own XML format, and also holds the values for their <Property> elements.
func (j *jetty) serverBean(o *jettyObject) {
	builtin := j.l.props.builtin
	conf := cmp.Or(j.text(o, "jettyConfDirectory"), builtin["activemq.conf"])
	dir := cmp.Or(j.text(o, "jettyXmlDirectory"), filepath.Join(conf, "jetty"))
	path, given := filepath.Join(conf, "jetty-spring.properties"), map[string]string{}
	if err := readProperties(path, given); err != nil {
		j.refuse(o, err.Error())
		return
	}
	j.l.markRead(path)
	j.propertiesUsed = map[string]bool{}
	j.properties = map[string]string{
		"httpEnabled": cmp.Or(j.text(o, "httpEnabled"), "true"), "httpsEnabled": j.text(o, "httpsEnabled"),
		"activemq.home": builtin["activemq.home"], "activemq.base": builtin["activemq.base"],
		"jetty.home": builtin["activemq.home"], "jetty.base": builtin["activemq.base"],
	}
	maps.Copy(j.properties, given)
	if host, _ := j.l.props.lookup("jetty.host"); host != "" {
		j.properties["jetty.http.host"], j.properties["jetty.ssl.host"] = host, host
	}

	j.xmlFiles(o, dir, j.property("jettyXmlFiles"))
	j.noPorts = true
	for _, p := range []struct{ enabled, files, standard string }{
		{"httpEnabled", "jettyHttpXmlFiles", standardHTTP}, {"httpsEnabled", "jettyHttpsXmlFiles", standardHTTPS},
	} {
		files := j.property(p.files)
		if !strings.EqualFold(j.property(p.enabled), "true") {
			continue
		}
		j.noPorts = false
		if j.xmlFiles(o, dir, files); files == "" {
			j.standardConnector(o, p.standard)
		}
	}
	j.xmlFiles(o, dir, j.property("jettyExtraXmlFiles")+","+j.text(o, "webAppsContext"))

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
	for _, factory := range j.xmlObject(root).args {
		for _, name := range slices.Sorted(maps.Keys(j.properties)) {
			if setting, ok := strings.CutPrefix(name, "jetty.sslContext."); ok {
				value := j.property(name)
				if strings.HasSuffix(setting, "Path") {
					value = resolvePath(j.properties["jetty.base"], value)
				}
				factory.object.addCall(setting, bean.line, []jettyValue{{text: value}}, false)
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
		root, err := j.l.readXML(resolvePath(dir, name))
		if err != nil {
			j.refuse(bean, err.Error())
			continue
		}
		o := j.byID[root.attr("id")]
		if o == nil {
			o = j.newObject(cmp.Or(root.attr("class"), "java.lang.Object"), root.attr("id"), root.line)
		}
		j.configure(o, root)
	}
}

// readXML reads and parses an additional XML file. It registers the file in the report, so that
// findings can refer to its lines.
func (l *loader) readXML(path string) (*element, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	if len(l.report.imported) >= maxImports {
		return nil, fmt.Errorf("more than %d files are imported", maxImports)
	}
	l.markRead(path)
	l.report.imported = append(l.report.imported, filepath.Base(path))
	root, err := l.parse(data, len(l.report.imported)*fileLineStride)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return root, nil
}

func (j *jetty) xmlObject(e *element) *jettyObject {
	o := j.newObject(e.attr("class"), e.attr("id"), e.line)
	j.configure(o, e)
	return o
}

// configure applies the children of <Configure>, <New> or <Ref> to an object.
func (j *jetty) configure(o *jettyObject, e *element) {
	for _, c := range e.children {
		switch name := c.attr("name"); {
		case c.name == "Arg":
			values := j.xmlValues(c)
			if o.args = append(o.args, values...); name == "sniRequired" {
				o.addCall(name, c.line, values, false)
			}
		case c.name == "Set" && c.attr("property") != "" && c.attr("class") == "":
			if value := j.property(c.attr("property")); value != "" {
				o.addCall(name, c.line, []jettyValue{{text: value}}, false)
			}
		case c.name == "Set" && c.attr("class") == "":
			o.addCall(name, c.line, j.xmlValues(c), true)
		case c.name == "Call" && c.attr("class") == "":
			o.addCall(name, c.line, j.xmlArguments(c), true)
		case c.name == "New":
			j.xmlObject(c)
		case c.name == "Ref" && j.byID[cmp.Or(c.attr("refid"), c.attr("id"))] != nil:
			j.configure(j.byID[cmp.Or(c.attr("refid"), c.attr("id"))], c)
		default:
			j.refuseElement(c)
		}
	}
}

// xmlArguments returns the arguments of a <Call>.
func (j *jetty) xmlArguments(call *element) (values []jettyValue) {
	for _, text := range parseList(call.attr("arg")) {
		values = append(values, jettyValue{text: text})
	}
	for _, c := range call.children {
		if c.name != "Arg" { // a chained call on the result is not supported
			j.refuseElement(c)
			continue
		}
		values = append(values, j.xmlValues(c)...)
	}
	return values
}

// xmlValues returns the values inside <Set>, <Arg> or <Item>. If the element has both child
// elements and text, the text is appended to the last value.
func (j *jetty) xmlValues(e *element) (values []jettyValue) {
	for _, c := range e.children {
		switch c.name {
		case "New":
			values = append(values, jettyValue{object: j.xmlObject(c)})
		case "Ref":
			ref := cmp.Or(c.attr("refid"), c.attr("id"))
			if values = append(values, jettyValue{ref: ref}); len(c.children) > 0 {
				j.refuseElement(c.children[0])
			}
		case "Array", "Item":
			values = append(values, j.xmlValues(c)...)
		case "Property", "SystemProperty", "Env":
			values = append(values, j.xmlProperty(c))
		case "Call", "Get":
			values = append(values, j.xmlStatic(c)...)
		default:
			values = append(values, jettyValue{err: fmt.Errorf("<%s> is not supported as a value", clip(c.name))})
		}
	}
	text := strings.TrimSpace(string(e.text))
	switch {
	case text == "":
	case len(values) == 0:
		values = []jettyValue{{text: text}}
	default:
		values[len(values)-1].text += text
	}
	return values
}

func (j *jetty) xmlProperty(e *element) jettyValue {
	for _, name := range parseList(e.attr("name") + "," + e.attr("deprecated")) {
		var value string
		switch e.name {
		case "Property":
			value = j.property(name)
		case "SystemProperty":
			value, _ = j.l.props.lookup(name)
		default:
			value, _ = j.l.env(name)
		}
		if value != "" {
			return jettyValue{text: value}
		}
	}
	if len(e.children) > 0 {
		c := e.children[0]
		if values := j.xmlValues(c); c.name == "Default" && len(values) == 1 {
			return values[0]
		}
		return jettyValue{err: fmt.Errorf("<%s> is not supported in <%s>", clip(c.name), e.name)}
	}
	return jettyValue{text: e.attr("default")}
}

// xmlStatic evaluates a static <Call> or <Get>. It implements csvSplit and resolvePath, which
// ActiveMQ's default files use. Any other static method or field becomes a jettyObject, which
// jettyClasses then accepts or refuses.
func (j *jetty) xmlStatic(e *element) (values []jettyValue) {
	args := j.xmlArguments(e)
	known := !slices.ContainsFunc(args, func(v jettyValue) bool { return v.err != nil || v.object != nil || v.ref != "" })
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
