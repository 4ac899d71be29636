package config

import (
	"fmt"
	"slices"
	"strings"
)

// destinationAttributes select the destinations that a map entry applies to. An entry without any
// of them applies to all destinations.
var destinationAttributes = []string{"queue", "topic", "tempQueue", "tempTopic"}

// unknownAttributeRisks lists the elements whose meaning changes if an attribute is ignored. Each
// value is the reason for refusing an unknown attribute.
var unknownAttributeRisks = map[string]string{
	pathReplicated: "it may be needed to form the cluster",
	pathForce:      "without persistenceFlag the plugin makes every message non-persistent",
	pathDrop:       "without attributes the plugin discards all dead-lettered messages",

	pathConnectorPolicy: "it may restrict the clients' addresses",
	pathAddressPolicy:   "it may restrict the clients' addresses",

	pathSSL:           "it may affect authentication",
	pathUsers:         "it may affect authentication",
	pathUser:          "it may affect authentication",
	pathJaas:          "it may affect authentication",
	pathCertificates:  "it may affect authentication",
	pathDual:          "it may affect authentication",
	pathAuthorization: "it may affect permissions",
	pathDirectory:     "it may affect permissions",
	pathPermissions:   "it may affect permissions",
	pathPermission:    "it may affect permissions",
	pathTemporary:     "it may affect permissions",

	pathCompositeQueue:                         "it may determine which messages stay in the queue",
	pathCompositeTopic:                         "it may determine which messages stay in the topic",
	forwardParents[0] + "/filteredDestination": "without a selector the destination receives every message",
	forwardParents[1] + "/filteredDestination": "without a selector the destination receives every message",
}

// unknownAttributeRisk returns the reason to refuse an unknown attribute, or "" if the attribute
// can be ignored.
func unknownAttributeRisk(e *element, name, path string) string {
	known := knownUnder(path, "@")
	reason := unknownAttributeRisks[path]
	switch path {
	case pathPolicy, pathRedelivery:
		if !slices.ContainsFunc(e.attrs, func(a attribute) bool { return slices.Contains(destinationAttributes, a.name) }) {
			return "no other attribute selects the destinations of this entry: set queue or topic"
		}
	case pathUsage + "/memoryUsage/memoryUsage", pathUsage + "/storeUsage/storeUsage", pathUsage + "/tempUsage/tempUsage":
		if !slices.ContainsFunc(e.attrs, func(a attribute) bool { return byXML[path+"@"+a.name] != nil }) {
			return "no other attribute sets the limit: set limit"
		}
	case pathPermissions + "/tempDestinationAuthorizationEntry", "broker/sslContext":
		if slices.Contains([]string{"read", "write", "admin", "trustStore", "crlPath"}, name) {
			return "it restricts access only on an inner <" + e.name + "> inside this element"
		}
	case pathNetwork:
		if slices.Contains(networkLists, path+"/"+nearest(name, knownUnder(path, "/"))) {
			return selectsForwarded
		}
	case pathVirtualTopic:
		if e.attr("name") == "" {
			return "without a name every topic is virtual"
		}
	case pathBroker, pathKahaDB, pathMultiKahaDB, pathLevelDB:
		known = slices.DeleteFunc(known, func(n string) bool { return byXML[path+"@"+n] == nil })
		if n := resembles(name, known); n != "" && e.attr(n) == "" {
			reason = "it may set the location of the store or the identity of the broker"
		}
	}
	if reason == "" && name == "parent" {
		return "inherited settings are not supported: write them in this element"
	}
	if reason == "" && isEssential(path, name) {
		return "ActiveMQ may read it as " + propertyOf(path, name) + ": use exactly that name"
	}
	if reason == "" && securityName.MatchString(name) {
		reason = "it may be a security setting"
	}
	// An attribute that resembles no setting is only reported.
	if meant := nearest(name, known); reason == "" && meant != "" && (matters(path, name) || restricts.MatchString(meant)) {
		reason = mayProtect
	}
	if n := resembles(name, known); n != "" && reason != "" {
		return fmt.Sprintf("did you mean %s? %s", n, strings.ToUpper(reason[:1])+reason[1:])
	}
	return reason
}
