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

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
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
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.StartTimeout(timeout))
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx, chromedp.WithErrorf(func(string, ...any) {}))
	t.Cleanup(closeTab)
	w := &Window{t: t, ctx: ctx}
	err = chromedp.Listen(ctx, func(event any) {
		if e, ok := event.(*network.EventLoadingFailed); ok && strings.Contains(e.ErrorText, networkChanged) {
			w.aborted.Store(true)
		}
	})
	if err != nil {
		t.Skipf("the browser does not start on this machine: %v", err)
	}
	return w
}

// Get runs a browser action and returns its result. If the action fails, Get fails the test and logs the text of the page.
func (w *Window) Get[T any](action chromedp.Action[T]) T {
	w.t.Helper()
	result, err := chromedp.Run(w.ctx, action)
	if err != nil {
		pageText, _ := chromedp.Run(w.ctx, chromedp.Evaluate[string](`document.body.innerText`))
		w.t.Fatalf("%v; page text:\n%s", err, pageText)
	}
	return result
}

// Do is Get for actions without a result.
func (w *Window) Do(actions ...chromedp.Action[chromedp.Void]) {
	w.t.Helper()
	w.Get(chromedp.Steps(actions...))
}

// Run runs JavaScript, and waits for the promise that it may return.
func (w *Window) Run(script string) {
	w.t.Helper()
	w.Do(chromedp.Evaluate[chromedp.Void](script, chromedp.EvalAwaitPromise))
}

// send sends a command of the browser's protocol.
func (w *Window) send[P, R any](command cdp.Command[P, R], params P) {
	w.t.Helper()
	if _, err := chromedp.Call(w.ctx, command, params); err != nil {
		w.t.Fatal(err)
	}
}

// Visit opens a view of the console at address as the user admin.
func (w *Window) Visit(address, view string) {
	w.t.Helper()
	w.Load("http://admin:admin@" + address + "/admin/" + view)
}

// Load opens a URL. It loads the page again if a change
// of the machine's network has aborted the request for the page or for one of its files.
func (w *Window) Load(url string) {
	w.t.Helper()
	load := chromedp.Steps(chromedp.Navigate("about:blank"), chromedp.Navigate(url))
	w.Do(chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		for end := time.Now().Add(timeout); ; {
			w.aborted.Store(false)
			_, err := load(ctx, target)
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
	w.Do(chromedp.Poll[chromedp.Void](fmt.Sprintf(condition, quoted...), chromedp.WithPollingInterval(50*time.Millisecond), chromedp.WithPollingTimeout(timeout)))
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
	w.Run(fmt.Sprintf(`fetch(location.origin + "/api/v1" + %q, {method: "POST", headers: {"Content-Type": "application/json"}, body: %q}).then((r) => r.ok || Promise.reject(r.status))`, path, body))
}
