package effects

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console/api"
)

// quiet is how long a step waits to check that nothing happens. A slow machine cannot make such a
// step fail.
const quiet = 250 * time.Millisecond

// options are the name=value words of a step.
type options map[string]string

func (o options) number(name string, otherwise int) int {
	if n, err := strconv.Atoi(o[name]); err == nil {
		return n
	}
	return otherwise
}

func (o options) duration(name string) time.Duration {
	d, _ := time.ParseDuration(o[name]) // 0 without the option
	return d
}

// A call is a parsed step. A step consists of a verb, arguments, options and, after " ~ ", a
// regular expression.
type call struct {
	args    []string
	options options
	pattern string
}

func (c *call) arg(i int) string {
	if i < len(c.args) {
		return c.args[i]
	}
	return ""
}

func (c *call) node() string { return cmp.Or(c.options["at"], "a") }

var word = regexp.MustCompile(`(?:[^\s"]|"[^"]*")+`)

// step runs one line.
func (r *run) step(line string) error {
	verb, rest, _ := strings.Cut(line, " ")
	if protocols, conditional := strings.CutSuffix(verb, ":"); conditional {
		if !slices.Contains(strings.Split(protocols, ","), r.protocol) {
			return nil
		}
		return r.step(rest)
	}
	c := &call{options: options{}}
	text, pattern, _ := strings.Cut(rest, " ~ ")
	if after, ok := strings.CutPrefix(rest, "~ "); ok {
		text, pattern = "", after
	}
	switch c.pattern = pattern; verb {
	case "fail":
		return r.fails(text, pattern)
	case "retry":
		return r.poll(func() error { return r.step(rest) })
	case "try":
		_ = r.blocks(rest) // later steps check the outcome
		return nil
	case "repeat":
		return r.repeat(rest)
	case "blocks":
		return r.blocks(rest)
	}
	for _, w := range word.FindAllString(text, -1) {
		if name, value, ok := strings.Cut(w, "="); ok && !strings.ContainsAny(name, `/?"-`) {
			c.options[name] = strings.Trim(value, `"`)
		} else {
			c.args = append(c.args, w)
		}
	}
	if f := verbs[verb]; f != nil {
		return f(r, c)
	}
	panic("unknown step: " + line)
}

// fails runs a step that must fail, with an error that matches pattern, before the run times out.
func (r *run) fails(line, pattern string) error {
	switch err := r.step(line); {
	case err == nil:
		return errors.New("the step succeeded")
	case r.ctx.Err() != nil || !regexp.MustCompile(pattern).MatchString(err.Error()):
		return err
	}
	return nil
}

// repeat runs a step repeatedly. The first word of line is the number of repetitions.
func (r *run) repeat(line string) error {
	count, step, _ := strings.Cut(line, " ")
	n, err := strconv.Atoi(count)
	for ; n > 0 && err == nil; n-- {
		err = r.step(step)
	}
	return err
}

// blocks runs a step that must still be blocked after twice the duration quiet.
func (r *run) blocks(line string) error {
	outer := r.ctx
	ctx, cancel := context.WithTimeout(outer, 2*quiet)
	r.ctx = ctx
	defer func() { cancel(); r.ctx = outer }()
	if err := r.step(line); ctx.Err() == nil {
		return fmt.Errorf("the step ended with %v", err)
	}
	return nil
}

var verbs = map[string]func(*run, *call) error{
	"connect": func(r *run, c *call) error { _, err := r.connect(c.arg(0), c); return err },
	"send":    (*run).send,
	"sub":     (*run).subscribe,
	"get":     (*run).get,
	"none":    (*run).none,
	"ack":     func(r *run, c *call) error { return r.settle(c, true) },
	"reject":  func(r *run, c *call) error { return r.settle(c, false) },
	"close":   (*run).disconnect,
	"closed": func(r *run, c *call) error {
		select {
		case <-r.clients[c.arg(0)].socket.ended:
			return nil
		case <-r.ctx.Done():
			return r.ctx.Err()
		}
	},
	"write": func(r *run, c *call) error {
		text, err := strconv.Unquote(c.arg(1))
		if err == nil {
			_, err = io.WriteString(r.clients[c.arg(0)].socket, text)
		}
		return err
	},
	"buffer": (*run).buffer,
	"drop":   func(r *run, c *call) error { r.clients[c.arg(0)].socket.Close(); return nil },
	"mute":   func(r *run, c *call) error { r.clients[c.arg(0)].socket.mute.Store(true); return nil },
	"stall":  func(r *run, c *call) error { r.clients[c.arg(0)].socket.stall.Store(true); return nil },
	"saw": func(r *run, c *call) error {
		return r.await(c.pattern, func() (string, error) { return r.clients[c.arg(0)].seen.String(), nil })
	},
	"log": func(r *run, c *call) error {
		return r.await(c.pattern, func() (string, error) { return r.nodes[c.node()].log.String(), nil })
	},
	"api": func(r *run, c *call) error {
		return r.await(c.pattern, func() (string, error) { return r.request(c) })
	},
	"post": func(r *run, c *call) error {
		return r.nodes[c.node()].admin.Ask(r.ctx, http.MethodPost, "/api/v1"+c.arg(0), nil, nil)
	},
	"read": (*run).read,
	"mark": func(r *run, _ *call) error { r.marked = time.Now(); return nil },
	"after": func(r *run, c *call) error {
		least, err := time.ParseDuration(c.arg(0))
		if passed := time.Since(r.marked); err == nil && passed < least {
			err = fmt.Errorf("only %v have passed", passed)
		}
		return err
	},
	"start": func(r *run, c *call) error {
		return r.start(r.setups[slices.IndexFunc(r.setups, func(s *setup) bool { return s.name == c.arg(0) })])
	},
	"stop":    func(r *run, c *call) error { return r.nodes[c.arg(0)].stop() },
	"suspend": func(r *run, c *call) error { return r.nodes[c.arg(0)].suspend() },
	"quorate": func(r *run, c *call) error {
		cmd := command(c.args...)
		var out transcript
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			return err
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }() // only the output counts
		return r.await(c.pattern, func() (string, error) { return out.String(), nil })
	},
	"proxy": func(r *run, c *call) error { r.proxy.set(c.arg(0)); return nil },
	"attempts": func(r *run, c *call) error {
		return r.poll(func() error {
			if n := r.proxy.attempts.Load(); n < int64(c.options.number("min", 1)) {
				return fmt.Errorf("the proxy has accepted %d connections", n)
			}
			return nil
		})
	},
	"znode": (*run).znode,
	"ldap":  (*run).changeDirectory,
}

// request calls the JSON API of a node.
func (r *run) request(c *call) (string, error) {
	var out json.RawMessage
	err := r.nodes[c.node()].admin.Ask(r.ctx, http.MethodGet, "/api/v1"+c.arg(0), nil, &out)
	return strings.Join(strings.Fields(string(out)), " "), err
}

// read waits until the step's pattern matches the names and contents of the files that the step's
// glob selects.
func (r *run) read(c *call) error {
	return r.await(c.pattern, func() (text string, err error) {
		names, err := filepath.Glob(c.arg(0))
		for _, name := range names {
			text += name + "\n"
			if data, err := os.ReadFile(name); err == nil && c.options["content"] != "false" { // a directory has only its name
				text += string(data)
			}
		}
		return text, err
	})
}

// clientFor returns the client that is named in the step's option "by". It connects the client on
// first use.
func (r *run) clientFor(c *call, otherwise string) (*client, error) {
	name := cmp.Or(c.options["by"], otherwise)
	if existing := r.clients[name]; existing != nil {
		return existing, nil
	}
	return r.connect(name, c)
}

func (r *run) send(c *call) error {
	sender, err := r.clientFor(c, "sender-"+c.node())
	if err != nil {
		return err
	}
	m := outgoing{to: parseDestination(c.arg(0)), persistent: c.options["persistent"] != "false", transacted: c.options["transaction"] != "",
		compressed: c.options["compressed"] != "", reply: c.options["reply"], priority: c.options.number("priority", 4), properties: map[string]string{}}
	for name, value := range c.options {
		if name[0] < 'a' {
			m.properties[name] = value
		}
	}
	for range c.options.number("count", 1) {
		for _, body := range c.args[1:] {
			m.body = []byte(body + strings.Repeat(" ", c.options.number("size", 0)))
			m.sent = time.Now().Add(c.options.duration("clock"))
			if ttl := c.options.duration("ttl"); ttl > 0 {
				m.expires = m.sent.Add(ttl)
			}
			if err := sender.send(r.ctx, m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *run) subscribe(c *call) error {
	owner, err := r.clientFor(c, c.arg(0))
	if err != nil {
		return err
	}
	s := &subscription{name: c.arg(0), from: parseDestination(c.arg(1)), options: c.options, messages: make(chan incoming, 1000)}
	r.subs[s.name] = s
	return owner.subscribe(r.ctx, s)
}

// get receives one message for each body that the step lists. The bodies and the step's options are
// regular expressions that the message's body and fields must match.
func (r *run) get(c *call) error {
	s := r.subs[c.arg(0)]
	for _, body := range c.args[1:] {
		select {
		case s.last = <-s.messages:
		case <-r.ctx.Done():
			return fmt.Errorf("no message %s: %w", body, r.ctx.Err())
		}
		want := maps.Clone(c.options)
		want["body"] = body
		for name, pattern := range want {
			if got := strings.TrimSpace(s.last.fields[name]); !regexp.MustCompile("(?s)^(?:" + pattern + ")$").MatchString(got) {
				return fmt.Errorf("%s is %q, want %q", name, got, pattern)
			}
		}
	}
	return nil
}

func (r *run) none(c *call) error {
	select {
	case m := <-r.subs[c.arg(0)].messages:
		return fmt.Errorf("got %.200v", m.fields)
	case <-time.After(cmp.Or(c.options.duration("for"), quiet)):
		return nil
	}
}

func (r *run) settle(c *call, accept bool) error { return r.subs[c.arg(0)].last.settle(r.ctx, accept) }

// disconnect closes a connection in the orderly way of its protocol, and waits until the broker has
// released its client id. The AMQP and MQTT clients do not wait for the broker.
func (r *run) disconnect(c *call) error {
	leaving := r.clients[c.arg(0)]
	leaving.close()
	leaving.socket.Close()
	delete(r.clients, c.arg(0))
	address := leaving.socket.LocalAddr().String()
	return r.poll(func() error {
		var open api.List[api.Connection]
		err := r.nodes[leaving.node].admin.Ask(r.ctx, http.MethodGet, "/api/v1/connections", nil, &open)
		if slices.ContainsFunc(open.Items, func(c api.Connection) bool { return c.Address == address }) {
			return fmt.Errorf("the broker still lists the connection from %s", address)
		}
		return err
	})
}
