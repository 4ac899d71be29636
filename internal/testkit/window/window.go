// Package window is the console in a real browser, for tests that work with it as a person does.
package window

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

const timeout = 2 * time.Minute

// A Window is a page of a browser. What it looks for may take its time to appear.
type Window struct {
	t   *testing.T
	ctx context.Context
}

// Open starts a browser, which ends with the test. Without one the test is skipped.
func Open(ctx context.Context, t *testing.T) *Window {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("there is no browser: make deps installs chromium")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WSURLReadTimeout(timeout))
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithErrorf(func(string, ...any) {}))
	t.Cleanup(closeTab)
	if err := chromedp.Run(ctx); err != nil {
		t.Skipf("the browser does not start on this machine: %v", err)
	}
	return &Window{t, ctx}
}

// Do has the browser do something.
func (w *Window) Do(actions ...chromedp.Action) {
	w.t.Helper()
	if err := chromedp.Run(w.ctx, actions...); err != nil {
		var pageText string
		_ = chromedp.Run(w.ctx, chromedp.Evaluate(`document.body.innerText`, &pageText))
		w.t.Fatalf("%v; the page says:\n%s", err, pageText)
	}
}

// Visit opens a view of a console, as admin.
func (w *Window) Visit(address, view string) {
	w.t.Helper()
	w.Do(chromedp.Navigate("about:blank"), chromedp.Navigate("http://admin:admin@"+address+"/admin/"+view))
}

// Until waits for a condition of JavaScript.
func (w *Window) Until(condition string, args ...any) {
	w.t.Helper()
	quoted := make([]any, len(args))
	for i, a := range args {
		quoted[i] = fmt.Sprintf("%q", a)
	}
	w.Do(chromedp.Poll(fmt.Sprintf(condition, quoted...), nil, chromedp.WithPollingInterval(50*time.Millisecond), chromedp.WithPollingTimeout(timeout)))
}

// See waits until an element has a text in it, in whatever capitals.
func (w *Window) See(selector, text string) {
	w.t.Helper()
	w.Until(`[...document.querySelectorAll(%s)].some(e => e.textContent.toLowerCase().includes(%s))`, selector, strings.ToLower(text))
}

// Absent waits until there is no such element.
func (w *Window) Absent(selector string) {
	w.t.Helper()
	w.Until(`!document.querySelector(%s)`, selector)
}

// Click clicks the first element of a kind when it is there.
func (w *Window) Click(selector string) {
	w.t.Helper()
	w.Until(`(e => e && (e.click(), true))(document.querySelector(%s))`, selector)
}

// Press presses the button with a text.
func (w *Window) Press(label string) {
	w.t.Helper()
	w.Until(`(e => e && (e.click(), true))([...document.querySelectorAll("main button:enabled")].find(e => e.textContent === %s))`, label)
}

// Enter fills a field of a dialog in, and says yes.
func (w *Window) Enter(field, text string) {
	w.t.Helper()
	w.Until(`(e => e && (e.value = %s, true))(document.querySelector("dialog [name=" + %s + "]"))`, text, field)
	w.Confirm()
}

// Confirm says yes to the first dialog, and waits until it has gone: another one may follow at once.
func (w *Window) Confirm() {
	w.t.Helper()
	w.Until(`(e => e && (window.answered = e, e.querySelector("button[value=yes]").click(), true))(document.querySelector("dialog"))`)
	w.Until(`!window.answered.isConnected`)
}

// Call posts to the JSON API, as the page does.
func (w *Window) Call(path, body string) {
	w.t.Helper()
	w.Do(chromedp.Evaluate(fmt.Sprintf(`fetch(location.origin + "/api/v1" + %q, {method: "POST", headers: {"Content-Type": "application/json"}, body: %q}).then((r) => r.ok || Promise.reject(r.status))`, path, body),
		nil, func(p *runtime.EvaluateParams) *runtime.EvaluateParams { return p.WithAwaitPromise(true) }))
}
