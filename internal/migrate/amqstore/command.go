package amqstore

import (
	"regexp"
	"slices"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// Command returns the command line of quorate import with the given arguments, quoted for a shell.
func Command(args ...string) string {
	line := "quorate import"
	for _, arg := range args {
		if !plainWord.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		line += " " + arg
	}
	return line
}

// Leftover looks for ActiveMQ's stores in the store directory of a node, and then in its data
// directory. It returns the directory that contains a store, and the command that imports the
// stores into the node. Both results are empty if there is no store.
func Leftover(store, data string) (dir, command string) {
	// The errors are ignored, because the node reports an unreadable directory when it opens its
	// own store.
	if names, _, _ := list(store); Recognize(names) != None {
		return store, Command(slices.Concat([]string{store}, Schedulers(data), []string{"--data", data})...)
	}
	if found, _ := new(search).find(data, 2); len(found) > 0 {
		if !slices.ContainsFunc(found, func(l Location) bool { return l.Format != Scheduler }) {
			return data, Command(found[0].Dir, "--data", data)
		}
		return data, Command(data, "--data", data)
	}
	return "", ""
}
