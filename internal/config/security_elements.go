package config

import (
	"fmt"
	"regexp"
	"strings"
)

// securityElements are ActiveMQ's authentication and authorization elements, in lower case.
var securityElements = map[string]bool{
	"simpleauthenticationplugin": true, "authenticationuser": true, "jaasauthenticationplugin": true, "jaascertificateauthenticationplugin": true, "jaasdualauthenticationplugin": true,
	"authorizationplugin": true, "authorizationmap": true, "authorizationentry": true, "tempdestinationauthorizationentry": true, "simpleauthorizationmap": true,
	"cachedldapauthorizationmap": true, "ldapauthorizationmap": true, "messageauthorizationpolicy": true, "shiroplugin": true, "wildcardauthorizationplugin": true,
}

// securityClass matches ActiveMQ's authentication and authorization classes.
var securityClass = regexp.MustCompile(`^org\.apache\.activemq\.(security|shiro)\.`)

// securityName matches names that suggest a custom security plugin.
var securityName = regexp.MustCompile(`(?i)authenti|clientauth|authori[sz]|security|shiro|plugin$`)

// findSecurityElement returns the name of the first ActiveMQ security element in e or its
// descendants, or "".
func findSecurityElement(e *element) string {
	if class := e.attr("class"); securityClass.MatchString(class) {
		return class
	}
	if securityElements[strings.ToLower(e.name)] {
		return e.name
	}
	for _, c := range e.children {
		if name := findSecurityElement(c); name != "" {
			return name
		}
	}
	return ""
}

// misplacedSecurity returns the reason to refuse an otherwise ignored element that contains a
// security setting, or "". ActiveMQ also fails to start with a misplaced security plugin.
func misplacedSecurity(e *element) string {
	name := findSecurityElement(e)
	if class := e.attr("class"); name == "" && securityName.MatchString(class) {
		name = class
	}
	if name == "" {
		return ""
	}
	return fmt.Sprintf("%s may be a security setting, but has no effect here: move it into <plugins>", clip(name))
}
