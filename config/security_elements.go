package config

import (
	"fmt"
	"regexp"
	"strings"
)

// locks are the elements of ActiveMQ that say who gets in and who may do what, in small letters.
var securityElements = map[string]bool{
	"simpleauthenticationplugin": true, "authenticationuser": true, "jaasauthenticationplugin": true, "jaascertificateauthenticationplugin": true, "jaasdualauthenticationplugin": true,
	"authorizationplugin": true, "authorizationmap": true, "authorizationentry": true, "tempdestinationauthorizationentry": true, "simpleauthorizationmap": true,
	"cachedldapauthorizationmap": true, "ldapauthorizationmap": true, "messageauthorizationpolicy": true, "shiroplugin": true,
}

// lockClass finds the classes of Java that do the same.
var securityClass = regexp.MustCompile(`^org\.apache\.activemq\.(security|shiro)\.`)

// lockName finds names that somebody would give to a lock of his own.
var securityName = regexp.MustCompile(`(?i)authenti|authori[sz]|security|shiro|plugin$`)

// lockIn returns the name of an element that is a lock of ActiveMQ, e itself or one within it, or "".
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

// strayLock returns why an element that is passed over must not be, or "": a lock in it would be lost.
// ActiveMQ does not start with a lock in the wrong place.
func misplacedSecurity(e *element) string {
	name := findSecurityElement(e)
	if class := e.attr("class"); name == "" && securityName.MatchString(class) {
		name = class
	}
	if name == "" {
		return ""
	}
	return fmt.Sprintf("%s may be what guards the broker, and has no effect here: it belongs into <plugins>", clip(name))
}
