package config

import (
	"fmt"
	"slices"
	"strings"
)

// An entry of a map is for the destinations that one of these names. If none
// does, it is for all.
var destinationAttributes = []string{"queue", "topic", "tempQueue", "tempTopic"}

// meanings has the elements that mean something else without an attribute, with
// the reason why an unknown one is refused.
var unknownAttributeRisks = map[string]string{
	pathReplicated: "it may be what makes the cluster",
	pathForce:      "without persistenceFlag the plugin makes every message non-persistent",
	pathDrop:       "without attributes the plugin throws all dead letters away",

	pathSSL:           "it may say who gets in",
	pathUsers:         "it may say who gets in",
	pathUser:          "it may say who gets in",
	pathJaas:          "it may say who gets in",
	pathCertificates:  "it may say who gets in",
	pathDual:          "it may say who gets in",
	pathAuthorization: "it may say who has which right",
	pathDirectory:     "it may say who has which right",
	pathPermissions:   "it may say who has which right",
	pathPermission:    "it may say who has which right",
	pathTemporary:     "it may say who has which right",

	pathCompositeQueue:                         "it may say what stays in the queue",
	pathCompositeTopic:                         "it may say what stays in the topic",
	forwardParents[0] + "/filteredDestination": "without selector the destination gets every message",
	forwardParents[1] + "/filteredDestination": "without selector the destination gets every message",
}

// dangerous says why a file with an unknown attribute must not be taken, or "".
func unknownAttributeRisk(e *element, name, path string) string {
	known := knownUnder(path, "@")
	reason := unknownAttributeRisks[path]
	switch path {
	case pathPolicy, pathRedelivery:
		if !slices.ContainsFunc(e.attrs, func(a attribute) bool { return slices.Contains(destinationAttributes, a.name) }) {
			return "nothing else says which destinations the entry is for: want queue or topic"
		}
		return ""
	case pathUsage + "/memoryUsage/memoryUsage", pathUsage + "/storeUsage/storeUsage", pathUsage + "/tempUsage/tempUsage":
		if !slices.ContainsFunc(e.attrs, func(a attribute) bool { return byXML[path+"@"+a.name] != nil }) {
			return "nothing else says the limit: want limit"
		}
	case pathVirtualTopic:
		if e.attr("name") == "" {
			return "without name every topic is virtual"
		}
	case pathBroker, pathKahaDB, pathMultiKahaDB, pathLevelDB:
		known = slices.DeleteFunc(known, func(n string) bool { return byXML[path+"@"+n] == nil })
		if n := resembles(name, known); n != "" && e.attr(n) == "" {
			reason = "it may be where the messages are, or who this broker is"
		}
	}
	if reason == "" && securityName.MatchString(name) {
		reason = "it may be what guards the broker"
	}
	if n := resembles(name, known); n != "" && reason != "" {
		return fmt.Sprintf("did you mean %s? %s", n, strings.ToUpper(reason[:1])+reason[1:])
	}
	return reason
}
