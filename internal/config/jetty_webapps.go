package config

import (
	"archive/zip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/webaccess"
)

var contextClasses = []string{"WebAppContext", "ServletContextHandler", "ContextHandler"}

// webApplications disables the console routes below /admin or /api if the server does not reach that web application.
func (j *jetty) webApplications(p *webaccess.Policy) {
	contexts, paths := j.ofClass(contextClasses...), map[*jettyObject]string{}
	missing, dirs := []string{"/admin", "/api"}, map[*jettyObject][]string{}
	installed := false // Quorate needs neither directory, so a missing one counts as removed only beside the other
	for _, o := range contexts {
		paths[o] = strings.TrimSuffix(strings.TrimSuffix(j.text(o, "contextPath"), "/*"), "/")
		if !j.attached(o) || !slices.Contains(missing, paths[o]) {
			continue
		}
		for _, dir := range []string{j.text(o, "war", "webApp"), j.text(o, "resourceBase", "baseResourceAsString")} {
			if dir != "" {
				dirs[o] = append(dirs[o], FilePath(dir))
				installed = installed || exists(filepath.Join(FilePath(dir), "WEB-INF", "web.xml"))
			}
		}
	}
	for _, o := range contexts {
		switch path := paths[o]; {
		case !j.attached(o):
		case consoleRoute.MatchString(path):
			j.refuse(o, "a web application that replaces a part of the console is not supported")
		case path != "/admin" && path != "/api":
			o.ignored = fmt.Sprintf("the web application at %q cannot run here", clip(path))
		case j.shadowed(o, paths):
			o.ignored = "another handler answers its requests"
		case j.server.started && dirs[o] == nil:
			o.ignored = "it has no resourceBase or war, so Jetty does not deploy it"
		case installed && dirs[o] != nil && !slices.ContainsFunc(dirs[o], exists):
			o.ignored = "its directory is missing, so Jetty does not deploy it: to enable its routes, create " + clip(dirs[o][0])
		case !slices.Contains(missing, path):
			j.refuse(o, "a second web application at "+path+" is not supported")
		default:
			missing = slices.DeleteFunc(missing, func(m string) bool { return m == path })
			for _, dir := range dirs[o] {
				j.deploymentDescriptor(p, o, path, dir)
			}
		}
	}
	for _, path := range missing {
		if j.complete || len(contexts) > 0 {
			p.Disabled = append(p.Disabled, webaccess.PathSpec(path+"/*"))
			j.l.report.add(Finding{Line: append(contexts, j.server)[0].line, What: path, Warning: true, Reason: "no WebAppContext has this path, so the console refuses the routes that belong to it"})
		}
	}
}

// consoleRoute matches the paths and patterns that overlap with the routes of the two web applications.
var consoleRoute = regexp.MustCompile(`^/api/(jolokia|message)(/|$)|^/admin(/\*$|/(xml|queueBrowse)(/|$)|.*\.(jsp|action)$)`)

// stockServlets lists the servlets that the console replaces.
var stockServlets = []struct{ context, pattern, classes string }{
	{"/api", "/message/*", "org.apache.activemq.web.MessageServlet"},
	{"/api", "/jolokia/*", "org.jolokia.http.AgentServlet org.jolokia.server.core.http.AgentServlet"},
	{"/admin", "/queueBrowse/*", "org.apache.activemq.web.QueueBrowseServlet"},
	{"/admin", "*.action", "org.springframework.web.servlet.DispatcherServlet"},
}

// The classes, elements and parameters of web.xml that cannot restrict access.
var (
	harmlessWebClass = regexp.MustCompile(`^(org\.apache\.activemq\.web\.|com\.opensymphony\.|org\.sitemesh\.|org\.eclipse\.jetty\..*\.(Gzip|Header)Filter$|` +
		`org\.springframework\.web\.(context\.|util\.|filter\.(RequestContext|CharacterEncoding)Filter$))`)

	harmlessWebElements = strings.Fields("description display-name icon module-name distributable filter-mapping session-config mime-mapping welcome-file-list " +
		"error-page jsp-config taglib resource-ref resource-env-ref env-entry login-config security-role absolute-ordering request-character-encoding " +
		"response-character-encoding locale-encoding-mapping-list servlet-name servlet-class load-on-startup async-supported multipart-config")

	harmlessWebParameter = regexp.MustCompile(`^(org\.eclipse\.jetty\..*|(javax|jakarta)\.servlet\.jsp\..*|org\.apache\.activemq\.(brokerURL|selectorName|connectionFactory\..*)|` +
		`dirAllowed|contextConfigLocation|defaultHtmlEscape|webAppRootKey|webconsole\..*|(log4j|isLog4j|logback)\w+|` +
		`destinationOptions|\w+Timeout|defaultContentType|max[A-Z]\w+|(agent|debug|discovery|multicast|history|include|serialize|logHandler)\w*|` +
		`allowErrorDetails|allowDnsReverseLookup|canonicalNaming|detectorOptions|disableDetectors|dispatcherClasses|mbeanQualifier|mimeType|streaming|dateFormat\w*)$`)
)

// deploymentDescriptor reads the directory WEB-INF of /admin or /api, if the installation has it.
func (j *jetty) deploymentDescriptor(p *webaccess.Policy, o *jettyObject, context, application string) {
	files, dir := os.DirFS(application), filepath.Join(application, "WEB-INF")
	path := filepath.Join(dir, "web.xml")
	root, err := j.l.readXML(path)
	if war, notPacked := zip.OpenReader(application); notPacked == nil {
		defer war.Close()
		files = war
		if data, missing := fs.ReadFile(war, "WEB-INF/web.xml"); missing == nil && context == "/admin" { // a packed /api may hide Jolokia's policy
			root, err = j.l.addXML(application, "web.xml", data)
		}
	}
	if own, _ := fs.Glob(files, "WEB-INF/*jetty*.xml"); len(own) > 0 { // the pattern is valid
		j.refuse(o, filepath.Join(application, own[0])+" is "+notSupported)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			j.refuse(o, "expected an unpacked web application: "+err.Error())
		}
		return
	}
	if context == "/api" {
		j.apiClasses = filepath.Join(dir, "classes")
	}
	servlets, mappings := map[string]*element{}, map[string]string{}
	for _, e := range root.children {
		switch e.name {
		case "servlet":
			servlets[childText(e, "servlet-name")] = e
			if childText(e, "servlet-class") == "" { // it changes a servlet that is defined elsewhere
				each(e, "init-param", func(c *element) { j.webElement(c, false) })
			}
		case "servlet-mapping":
			each(e, "url-pattern", func(pattern *element) { mappings[trimmedText(pattern)] = childText(e, "servlet-name") })
		default:
			j.webElement(e, false)
		}
	}
	for _, stock := range stockServlets {
		switch e := servlets[mappings[stock.pattern]]; {
		case stock.context != context:
			continue
		case e != nil && slices.Contains(strings.Fields(stock.classes), childText(e, "servlet-class")):
			for _, c := range e.children {
				j.webElement(c, stock.pattern == "/jolokia/*")
			}
		case stock.pattern == "*.action":
			j.refuse(o, path+" does not map *.action: restore the mapping, and restrict that pattern in jetty.xml")
		default:
			p.Disabled = append(p.Disabled, webaccess.PathSpec(context+stock.pattern))
			o.note("%s%s is refused, because %s does not map it to ActiveMQ's servlet", context, stock.pattern, path)
		}
		delete(mappings, stock.pattern)
	}
	each(root, "url-pattern", func(e *element) {
		if name := mappings[trimmedText(e)]; name != "" && name != "jsp" && !strings.HasPrefix(name, "org.apache.activemq.") && consoleRoute.MatchString(context+trimmedText(e)) {
			j.refuseElement(e)
		}
	})
}

// webElement applies or refuses a child of <web-app> or of one of the stockServlets.
func (j *jetty) webElement(e *element, ofJolokia bool) {
	switch name, value := childText(e, "param-name"), childText(e, "param-value"); {
	case slices.Contains(harmlessWebElements, e.name), harmlessWebClass.MatchString(childText(e, e.name+"-class")), e.name == "enabled" && trimmedText(e) == "true":
		if strings.HasSuffix(childText(e, "filter-class"), ".HeaderFilter") {
			j.l.finding(e, Ignored, "its headers are not sent: write each as a HeaderPatternRule in jetty.xml")
		}
	case e.name == "security-constraint":
		j.l.finding(e, Refused, "constraints in web.xml are not supported: write them as a ConstraintMapping in jetty.xml")
	case e.name != "init-param" && e.name != "context-param":
		j.refuseElement(e)
	case harmlessWebParameter.MatchString(name), name == "topic" && strings.EqualFold(value, "true"):
	case name == "topic":
		j.l.finding(e, Refused, "the parameter topic is not supported, so a message without a type would go to a topic: add type=queue to the requests, and remove the parameter")
	case name == "destination":
		j.l.finding(e, Refused, "the parameter destination is not supported, so a message would go to the destination in its path: name the destination in the requests, and remove the parameter")
	case name == "policyLocation" && ofJolokia:
		j.jolokiaLocation = strings.NewReplacer("${prop:", "${", "${sys:", "${", "${env:", "${").Replace(value)
	default:
		j.l.finding(e, Refused, "the parameter "+clip(name)+" is "+notSupported)
	}
}

func childText(e *element, name string) (text string) {
	each(e, name, func(c *element) { text = trimmedText(c) })
	return text
}
