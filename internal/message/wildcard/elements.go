package wildcard

import "strings"

// CutElements splits a name after its first n dot-separated elements.
func CutElements(name string, n int) (head, rest string, ok bool) {
	at := 0
	for ; n > 0; n-- {
		i := strings.IndexByte(name[at:], '.')
		if i < 0 {
			return "", "", false
		}
		at += i + 1
	}
	if at == 0 {
		return "", name, true
	}
	return name[:at-1], name[at:], true
}

// AfterTail returns what follows the last ">" of a name, such as the suffix of a dead letter queue.
func AfterTail(name string) string {
	if i := strings.LastIndexByte(name, '>'); (i == 0 || i > 0 && name[i-1] == '.') && strings.HasPrefix(name[i+1:], ".") {
		return name[i+1:]
	}
	return ""
}
