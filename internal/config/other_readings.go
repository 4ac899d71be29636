package config

import (
	"maps"
	"path/filepath"
	"slices"
)

// OtherReadings returns variants of src under which the node may have created its store. A start must be refused if only
// a variant has a store, because the node would otherwise run empty beside its messages.
func OtherReadings(src Sources) (others []Sources) {
	l, err := readSources(src)
	if err != nil || l.src.File == "" {
		return nil
	}
	if len(l.props.otherValues) > 0 {
		other := src
		other.Define = l.props.otherValues
		maps.Copy(other.Define, src.Define)
		others = append(others, other)
	}
	withVariables := func(value string, names ...string) Sources {
		other := src
		other.Environ = slices.Clone(src.Environ)
		for _, name := range names {
			if l.variables[name] == "" {
				other.Environ = append(other.Environ, name+"="+value)
			}
		}
		return other
	}
	others = append(others, withVariables(l.conf(), "ACTIVEMQ_BASE", "ACTIVEMQ_HOME")) // the data is inside conf
	if !exists(filepath.Join("conf", filepath.Base(l.src.File))) {                     // otherwise the working directory is another installation
		others = append(others, withVariables(localData, "ACTIVEMQ_DATA"))
	}
	return others
}

// noteOtherValue records for OtherReadings a value that a property would have without Spring's rules.
func (p *placeholders) noteOtherValue(name, value, fallback string) {
	exact := *p
	exact.inEnvironment = false
	other, found := exact.peek(name) // no default hides a source, and no variable has another spelling
	if !found {
		other = fallback
	}
	for _, c := range p.configurers {
		if _, defines := c.get(name); defines { // the last configurer wins
			other, _ = p.valueAt(c, name)
		}
	}
	if other != value {
		p.otherValues[name] = other
	}
}
