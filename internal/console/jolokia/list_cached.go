package jolokia

import "strconv"

// listPattern returns the MBeans that a list request with the option listCache selects. It returns
// false if the request has the plain response, because it names one MBean, or is too shallow
// to include descriptions.
func (a *responder) listPattern(path []string) (name, bool) {
	const descriptionDepth = 3
	if !a.listCache || a.maxDepth > 0 && a.maxDepth < descriptionDepth || len(path) > 2 {
		return name{}, false
	}
	parts := []string{"*", "*"}
	copy(parts, path)
	n, err := parseBean(parts[0] + ":" + parts[1])
	return n, err == nil && n.pattern()
}

// listCached streams the MBeans that match a pattern in the format of Jolokia 2.1, which has each
// description only once:
//
//	{"domains": {DOMAIN: {KEYS: "0"}}, "cache": {"0": DESCRIPTION}}
func (a *responder) listCached(pattern *name) streamedJSON {
	return func(b []byte) []byte {
		keys, cache, current := map[*class]string{}, object{}, ""
		b = append(b, `{"domains":{`...)
		for bean := range a.matching(pattern) { // the MBeans of a domain follow each other
			if a.ctx.Err() != nil {
				break // the client has disconnected
			}
			if keys[bean.class] == "" {
				keys[bean.class] = strconv.Itoa(len(cache))
				cache = append(cache, field{keys[bean.class], bean.class.describe(true)})
			}
			switch current {
			case bean.name.domain:
				b = append(b, ',')
			case "":
				b = append(appendString(b, bean.name.domain), ":{"...)
			default:
				b = append(appendString(append(b, "},"...), bean.name.domain), ":{"...)
			}
			current = bean.name.domain
			b = append(appendString(b, a.formatName(&bean.name)[len(current)+1:]), ':')
			b = a.flushIfLarge(appendString(b, keys[bean.class]))
		}
		if current != "" {
			b = append(b, '}')
		}
		return append(a.appendJSON(append(b, `},"cache":`...), cache, 0), '}')
	}
}
