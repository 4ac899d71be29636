package config

import (
	"regexp"
	"slices"
	"strings"
)

// A configurer with a construct that the loader does not read may supply any value. This file finds such constructs.

// configurerSyntax lists the elements that the loader reads in a configurer, each with its attributes besides the annotations.
var configurerSyntax = map[string]string{
	"property-placeholder": "location properties-ref file-encoding order ignore-resource-not-found ignore-unresolvable local-override system-properties-mode trim-values null-value",
	"properties":           "location ignore-resource-not-found local-override value-type",
	"bean":                 "name class abstract autowire",
	"property":             "name value ref",
	"constructor-arg":      "name index type",
	"list":                 "value-type list-class",
	"set":                  "value-type",
	"array":                "value-type",
	"map":                  "key-type value-type map-class",
	"props":                "value-type",
	"entry":                "key value",
	"prop":                 "key",
	"value":                "type",
	"ref":                  "bean",
}

var (
	sourceClass      = regexp.MustCompile(`(PropertiesFactoryBean|Properties|Resource)$`)
	precedenceOption = regexp.MustCompile(`^(systempropertiesmode.*|searchsystemenvironment|localoverride|order)$`)
)

// hasKnownSyntax reports whether the loader reads all of a configurer or a properties bean.
func (l *loader) hasKnownSyntax(bean *element) bool {
	seen := map[*element]bool{}
	var isKnown func(e *element, property string) bool // e is a part of the named property
	isKnown = func(e *element, property string) bool {
		if e.name == "property" {
			property = plainName(e.attr("name"))
		}
		affectsValues := propertySource.MatchString(property) || precedenceOption.MatchString(property)
		if slices.Contains(annotations, e.name) || e.name == "property" && !affectsValues {
			return true // readConfigurer handles unknown properties
		}
		if !isKnownPart(e, property) {
			return false
		}
		if id := e.attr("ref") + e.attr("bean") + e.attr("properties-ref"); id != "" && !seen[e] {
			seen[e] = true // references may form a cycle
			if target := l.beansByID[id]; target == nil || !isKnown(target, property) {
				return false
			}
		}
		return !slices.ContainsFunc(e.children, func(c *element) bool {
			return !(c.name == "constructor-arg" && takesEncryptor(e)) && !isKnown(c, property)
		})
	}
	return isKnown(bean, "")
}

// hasKnownFiles reports whether the values in a configurer's files apply with any inline properties, mode and separator.
func (l *loader) hasKnownFiles(e *element) bool {
	bare := *e
	bare.attrs = slices.DeleteFunc(slices.Clone(e.attrs), func(a attribute) bool { return a.name == "value-separator" })
	bare.children = slices.DeleteFunc(slices.Clone(e.children), func(c *element) bool {
		return strings.HasPrefix(c.attr("name"), "properties") || strings.HasPrefix(c.attr("name"), "systemPropertiesMode")
	})
	return isConfigurer(e) && setting(e, "localoverride") == "" && l.hasKnownSyntax(&bare)
}

func takesEncryptor(e *element) bool { return strings.Contains(e.attr("class"), "Encryptable") }

// isKnownPart is hasKnownSyntax for e without its children and references.
func isKnownPart(e *element, property string) bool {
	attrs, known := configurerSyntax[e.name]
	for _, a := range e.attrs {
		known = known && (slices.Contains(append(strings.Fields(attrs), annotations...), a.name) || a.name == "value-separator" && a.value == ":" ||
			takesEncryptor(e) && strings.HasSuffix(a.name, "-ref"))
	}
	text := strings.TrimSpace(e.attr("value") + string(e.text))
	switch {
	case !known, e.name == "property" && !propertySource.MatchString(e.attr("name")) && propertySource.MatchString(property), strings.Contains(e.attr("location"), "#{"):
		return false
	case e.name == "bean":
		return isConfigurer(e) || sourceClass.MatchString(e.attr("class"))
	case e.name == "entry", e.name == "prop":
		return true
	case strings.HasPrefix(property, "properties"):
		return !strings.HasPrefix(text, "#{")
	}
	return e.attr("ref") == "" && !strings.Contains(text, "#{")
}
