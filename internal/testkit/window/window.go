// Package window drives the web console in a real browser for end-to-end tests.
package window

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

const timeout = 2 * time.Minute

// networkChanged is the error with which the browser aborts its requests when any process adds or
// removes a network interface.
const networkChanged = "ERR_NETWORK_CHANGED"

// A Window is a browser page. Its methods wait up to two minutes for an element to appear.
type Window struct {
	t       *testing.T
	ctx     context.Context
	aborted atomic.Bool // a request has failed with networkChanged
}

// Open starts a browser that exits when the test ends. It skips the test if no browser is
// available.
func Open(ctx context.Context, t *testing.T) *Window {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed: run make deps")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WSURLReadTimeout(timeout))
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithErrorf(func(string, ...any) {}))
	t.Cleanup(closeTab)
	if err := chromedp.Run(ctx); err != nil {
		t.Skipf("the browser does not start on this machine: %v", err)
	}
	w := &Window{t: t, ctx: ctx}
	chromedp.ListenTarget(ctx, func(event any) {
		if e, ok := event.(*network.EventLoadingFailed); ok && strings.Contains(e.ErrorText, networkChanged) {
			w.aborted.Store(true)
		}
	})
	return w
}

// Do runs browser actions. If one fails, Do fails the test and logs the text of the page.
func (w *Window) Do(actions ...chromedp.Action) {
	w.t.Helper()
	if err := chromedp.Run(w.ctx, actions...); err != nil {
		var pageText string
		_ = chromedp.Run(w.ctx, chromedp.Evaluate(`document.body.innerText`, &pageText))
		w.t.Fatalf("%v; page text:\n%s", err, pageText)
	}
}

// Visit opens a view of the console at address as the user admin. It loads the page again if a change
// of the machine's network has aborted the request for the page or for one of its files.
func (w *Window) Visit(address, view string) {
	w.t.Helper()
	load := chromedp.Tasks{chromedp.Navigate("about:blank"), chromedp.Navigate("http://admin:admin@" + address + "/admin/" + view)}
	w.Do(chromedp.ActionFunc(func(ctx context.Context) error {
		for end := time.Now().Add(timeout); ; {
			w.aborted.Store(false)
			err := load.Do(ctx)
			aborted := w.aborted.Load() || err != nil && strings.Contains(err.Error(), networkChanged)
			if !aborted || time.Now().After(end) {
				return err
			}
		}
	}))
}

// Until waits until a JavaScript expression is true. condition is a format string, and args are
// inserted as quoted strings.
func (w *Window) Until(condition string, args ...any) {
	w.t.Helper()
	quoted := make([]any, len(args))
	for i, a := range args {
		quoted[i] = fmt.Sprintf("%q", a)
	}
	w.Do(chromedp.Poll(fmt.Sprintf(condition, quoted...), nil, chromedp.WithPollingInterval(50*time.Millisecond), chromedp.WithPollingTimeout(timeout)))
}

// See waits until an element that matches selector contains text, ignoring case.
func (w *Window) See(selector, text string) {
	w.t.Helper()
	w.Until(`[...document.querySelectorAll(%s)].some(e => e.textContent.toLowerCase().includes(%s))`, selector, strings.ToLower(text))
}

// Absent waits until no element matches selector.
func (w *Window) Absent(selector string) {
	w.t.Helper()
	w.Until(`!document.querySelector(%s)`, selector)
}

// Click waits for an element that matches selector and clicks the first match.
func (w *Window) Click(selector string) {
	w.t.Helper()
	w.Until(`(e => e && (e.click(), true))(document.querySelector(%s))`, selector)
}

// Press waits for an enabled button with the given label and clicks it.
func (w *Window) Press(label string) {
	w.t.Helper()
	w.Until(`(e => e && (e.click(), true))([...document.querySelectorAll("main button:enabled")].find(e => e.textContent === %s))`, label)
}

// Enter fills in a field of a dialog and confirms the dialog.
func (w *Window) Enter(field, text string) {
	w.t.Helper()
	w.Until(`(e => e && (e.value = %s, true))(document.querySelector("dialog [name=" + %s + "]"))`, text, field)
	w.Confirm()
}

// Confirm confirms the first dialog and waits until that dialog is removed. Another dialog may open
// immediately afterwards.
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
