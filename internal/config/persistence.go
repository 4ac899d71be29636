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

// persistenceFactory reads <persistenceFactory>, in which ActiveMQ's example files have a local store.
func (l *loader) persistenceFactory(e *element, _ string) {
	beans := content(e)
	if len(beans) != 1 || beans[0].name != "journalPersistenceAdapterFactory" {
		l.persistence(e, pathAdapters)
		return
	}
	journal := beans[0]
	if l.adapters++; journal.attr("dataSource") != "" || len(journal.children) > 0 || l.adapters > 1 { // several brokers may share that database
		l.finding(journal, Refused, noDatabase)
		return
	}
	l.finding(journal, Mapped, "a single node with Quorate's store in the data directory; ActiveMQ's journal and embedded database are not read")
}

// adapter reads a supported persistence adapter.
func (l *loader) adapter(e *element, path string) {
	l.target.cfg.Store.Adapter = e.name
	l.attributesAndChildren(e, path)
}
