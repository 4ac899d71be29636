package config

// persistence reads the content of <persistenceAdapter>.
func (l *loader) persistence(e *element, path string) {
	if refers(trimmedText(e)) {
		l.finding(e, Refused, errReference.Error())
	}
	for _, c := range e.children {
		if l.adapters++; l.adapters > 1 {
			l.finding(c, Refused, "a second persistence adapter: a broker can have only one")
			continue
		}
		l.childrenOf(&element{name: e.name, line: e.line, namespace: e.namespace, children: []*element{c}}, path)
	}
}

// adapter reads a supported persistence adapter.
func (l *loader) adapter(e *element, path string) {
	l.target.cfg.Store.Adapter = e.name
	l.attributesAndChildren(e, path)
}
