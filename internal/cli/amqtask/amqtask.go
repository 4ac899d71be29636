// Package amqtask implements ActiveMQ's administrative tasks: list, bstat, dstat, query, browse and purge.
//
// Scripts depend on these tasks, so their options and their output follow ActiveMQ's. ActiveMQ reads MBean
// attributes over JMX. This package sends Jolokia and JSON API requests through functions that the caller
// provides. The command line sends them to the node's local socket, so a task needs no address or password.
package amqtask

import (
	"context"
	"errors"
	"io"
	"net/url"
)

// Env connects a task to the master and to the terminal. All fields are required.
type Env struct {
	Out io.Writer

	// Jolokia sends a Jolokia request to the master and decodes the response.
	Jolokia func(ctx context.Context, request, response any) error
	// API sends a request to the master's JSON API. The path segments are not yet escaped.
	API func(ctx context.Context, method string, path []string, query url.Values, in, out any) error

	// Escape makes text that a client chose safe to print on a terminal.
	Escape func(string) string
	// SplitName splits a destination such as queue://a into its kind, which may be empty, and its name.
	SplitName func(string) (kind, name string)
	// NameToChange returns the name of a destination of that kind, or an error if the text is ambiguous.
	NameToChange func(ctx context.Context, kind, text string) (string, error)
}

// A Task is one of ActiveMQ's administrative tasks.
type Task struct {
	Name    string
	Summary string // one line for the help

	do func(context.Context, *run) error
}

// Tasks returns all tasks, sorted by name.
func Tasks() []Task {
	return []Task{
		{"browse", "Print the messages in queues", browseQueues},
		{"bstat", "Print the statistics of the broker and its queues", statBroker},
		{"dstat", "Print the statistics of all destinations, or only of queues or topics", statDestinations},
		{"list", "Print the name of the broker", listBrokers},
		{"purge", "Remove messages from queues", purgeQueues},
		{"query", "Print the attributes of queues, topics and other MBeans", queryBeans},
	}
}

// Run runs the task. It returns a UsageError if the arguments do not suit the task.
func (t Task) Run(ctx context.Context, env Env, opts *Options) error {
	if t.Name != "purge" && (opts.dryRun || opts.force) {
		return UsageError{errors.New("only purge takes --dry-run and --force")}
	}
	if t.Name == "purge" && len(opts.include)+len(opts.exclude) > 0 { // ignoring an exclusion would purge too much
		return UsageError{errors.New("purge takes queue names, not -Q, -xQ, --objname or --xobjname")}
	}
	if opts.invoke != "" && (t.Name != "query" || len(opts.selectors)+len(opts.args) > 0) { // the operation would affect more than is selected
		return UsageError{errors.New("--invoke requires the task query, without --msgsel or arguments: select with -QQueue=NAME")}
	}
	if opts.doubt != nil && t.Changes(opts) {
		return UsageError{opts.doubt}
	}
	return t.do(ctx, &run{Env: env, Options: *opts})
}

// Changes reports whether the task can change the broker.
func (t Task) Changes(opts *Options) bool { return t.Name == "purge" || opts.invoke != "" }

// A UsageError reports invalid arguments of a task.
type UsageError struct{ error }

// A run is one execution of a task.
type run struct {
	Env
	Options
	attributes []string // the attributes that queryBeans requests; all if empty
}
