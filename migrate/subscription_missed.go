package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Subscriptions can deliver the same messages in different orders, for example because of
// priorities. A message can then be published before a subscription that needs it exists at the new
// broker. That subscription has missed the message, so the message does not count as published for
// it. The record of each batch names the absent subscriptions, so that a later run knows this too.

// absentLine returns the line with which a record states that the subscription did not exist at the
// new broker. The line is no message key, so earlier releases ignore it.
func (s *stream) absentLine() string { return fmt.Sprintf("absent %q %q\n", s.sub.Client, s.sub.Name) }

// absentLines returns the record lines of the subscriptions that do not exist at the new broker.
func absentLines(streams []*stream) string {
	var lines strings.Builder
	for _, s := range streams {
		if !s.exists {
			lines.WriteString(s.absentLine())
		}
	}
	return lines.String()
}

// markMissed adds the record lines of a message to the streams that do not exist at the new broker.
func markMissed(streams []*stream, lines string) {
	for _, s := range streams {
		if s.exists {
			continue
		}
		for line := range strings.Lines(lines) {
			s.missed[line] = true
		}
	}
}

// resumeMissed fills s.missed from the records of interrupted runs. A message is not missed if
// another batch has published it again while the subscription existed.
func (s *stream) resumeMissed(records []*record) {
	var received []*record
	for _, r := range records {
		if !strings.Contains(r.ids, "\n"+s.absentLine()) {
			received = append(received, r)
			continue
		}
		for line := range strings.Lines(r.ids) {
			s.missed[line] = true
		}
	}
	for _, r := range received {
		for line := range strings.Lines(r.ids) {
			delete(s.missed, line)
		}
	}
}

// missedTopics returns the topics on which the stream has missed its next message.
func (s *stream) missedTopics() []string {
	d := s.head()
	to := cmp.Or(d.Message.Destination, d.Destination)
	if len(s.missed) == 0 || to == nil {
		return nil
	}
	return slices.DeleteFunc(strings.Split(to.Name, ","), func(name string) bool { return !s.missed[recordLine(d, name)] })
}

// clearMissed records that the stream has received its next message.
func (s *stream) clearMissed() {
	for _, name := range s.missedTopics() {
		delete(s.missed, recordLine(s.head(), name))
	}
}

// forgetMissed removes from w.published the topics on which a leading stream has missed its next
// message, so that the message is published again. It reports whether there are such topics.
func (w *writer) forgetMissed(leading []*stream) (missed bool) {
	for _, s := range leading {
		if topics := s.missedTopics(); len(topics) > 0 {
			key := messageKey(s.head())
			w.published[key] = slices.DeleteFunc(w.published[key], func(name string) bool { return slices.Contains(topics, name) })
			missed = true
		}
	}
	return missed
}
