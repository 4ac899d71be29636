package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// An output implements the flag --json, which all commands share. With that flag, the writer of a command leads to standard
// error, so that its prompts and its progress cannot mix with the JSON. A command hands its result to present or setResult,
// and finish prints it, with the error if there is one. A command that streams calls printJSONLine instead.
type output struct {
	json     bool
	stdout   io.Writer
	began    bool // the command line is valid, and the command runs
	streamed bool
	result   any
}

type outputKey struct{}

// outputOf returns the output of the command that runs with ctx.
func outputOf(ctx context.Context) *output {
	if o, ok := ctx.Value(outputKey{}).(*output); ok {
		return o
	}
	return &output{stdout: io.Discard}
}

// wantsJSON reports whether the command has the flag --json.
func wantsJSON(ctx context.Context) bool { return outputOf(ctx).json }

// setResult sets the value that --json prints when the command ends, even after a failure. A pointer lets the command
// complete the value as it proceeds.
func setResult(ctx context.Context, v any) { outputOf(ctx).result = v }

// present sets the result of a command. Without --json, it calls text to print that result.
func present(c *cobra.Command, v any, text func(io.Writer) error) error {
	if setResult(c.Context(), v); wantsJSON(c.Context()) {
		return nil
	}
	return text(c.OutOrStdout())
}

// presentf is present for a result whose text is one line.
func presentf(c *cobra.Command, v any, format string, args ...any) error {
	return present(c, v, func(io.Writer) error { return printResult(c, format, args...) })
}

// streamOf returns standard output, for a command that writes lines of JSON with --json.
func streamOf(c *cobra.Command) io.Writer {
	o := outputOf(c.Context())
	if !o.json {
		return c.OutOrStdout()
	}
	o.streamed = true
	return o.stdout
}

// textOnly is the annotation of a command without --json. Its value is the reason.
const textOnly = "textOnly"

// withoutJSON marks c and its subcommands as commands that refuse --json.
func withoutJSON(c *cobra.Command, reason string) *cobra.Command {
	c.Annotations = map[string]string{textOnly: reason}
	for _, sub := range c.Commands() {
		withoutJSON(sub, reason)
	}
	return c
}

// addJSONFlag gives all commands the flag --json.
func addJSONFlag(root *cobra.Command) {
	asJSON := root.PersistentFlags().Bool("json", false, "print the result or the error as JSON, and all other text to standard error")
	root.PersistentPreRunE = func(c *cobra.Command, args []string) error {
		o := outputOf(c.Context())
		if o.json, o.began = *asJSON, true; !o.json {
			return nil
		}
		isMistyped := c.HasSubCommands() && len(args) > 0 // the group reports that itself
		if reason := c.Annotations[textOnly]; reason != "" && !isMistyped {
			return usagef("%s has no JSON output: %s", c.CommandPath(), reason)
		}
		c.SetOut(c.ErrOrStderr())
		return nil
	}
}

// finish prints the JSON of a command that has ended with failure, which may be nil. args is the command line.
func (o *output) finish(args []string, failure error) error {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	if !o.began && failure != nil { // the parser may have stopped before the flag
		o.json = slices.Contains(args, "--json") || slices.Contains(args, "--json=true")
	}
	if !o.json || isClosedOutput(failure) {
		return nil
	}
	v := o.result
	_, onlyStatus := failure.(exit) // an error that wraps a status has a text
	switch explained := onlyStatus && v != nil; {
	case failure != nil && !explained:
		var err error
		if v, err = withError(v, failure); err != nil {
			return err
		}
	case v == nil && o.streamed:
		return nil
	case v == nil:
		v = struct{}{}
	}
	if o.streamed {
		return printJSONLine(o.stdout, v)
	}
	return printJSON(o.stdout, v)
}

// withError returns the fields of a result and the field "error". A list becomes the field "items", as in the API.
func withError(result any, failure error) (map[string]any, error) {
	raw, err := json.Marshal(result)
	if err != nil {
		return nil, err
	}
	all := map[string]any{}
	var fields map[string]json.RawMessage
	if bytes.HasPrefix(raw, []byte("[")) {
		all["items"] = json.RawMessage(raw)
	} else if err := json.Unmarshal(raw, &fields); err != nil {
		return nil, err
	}
	for name, value := range fields {
		all[name] = value
	}
	all["error"] = failure.Error()
	if errors.Is(failure, context.Canceled) {
		all["error"] = describeInterruption(failure)
	}
	return all, nil
}

func describeInterruption(err error) string {
	return strings.NewReplacer(context.Canceled.Error(), "interrupted", "\n", "; ").Replace(err.Error())
}

// A printedError is a failure that the command has already described in its text. Only --json prints it.
type printedError struct {
	text   string
	status exit
}

func (e printedError) Error() string { return e.text }
func (e printedError) Unwrap() error { return e.status }
