package jms

import "strings"

// isText reports whether a content type denotes UTF-8 text [ActiveMQ AmqpContentTypeSupport].
func isText(contentType string) bool {
	kind, rest, ok := strings.Cut(strings.ToLower(contentType), "/")
	sub, parameters, _ := strings.Cut(rest, ";")
	if sub = strings.TrimSpace(sub); !ok || sub == "" {
		return false
	}
	switch strings.TrimSpace(kind) {
	case "text":
	case "application":
		switch sub {
		case "xml", "json", "javascript", "xml-dtd", "ecmascript":
		default:
			if !strings.HasSuffix(sub, "+xml") && !strings.HasSuffix(sub, "+json") {
				return false
			}
		}
	default:
		return false
	}
	for p := range strings.SplitSeq(parameters, ";") {
		if name, value, ok := strings.Cut(strings.TrimSpace(p), "="); ok && strings.TrimSpace(name) == "charset" {
			return strings.Trim(value, `"`) == "utf-8"
		}
	}
	return true
}
