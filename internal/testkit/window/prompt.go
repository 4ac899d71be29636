package window

import (
	"sync"

	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"
)

// Prompt calls answer whenever the browser would show its login prompt.
func (w *Window) Prompt(answer func() *fetch.AuthChallengeResponse) {
	w.t.Helper()
	var mu sync.Mutex
	var replies sync.WaitGroup
	ended := false
	w.t.Cleanup(func() {
		mu.Lock()
		ended = true
		mu.Unlock()
		replies.Wait()
	})
	reply := func(action chromedp.Action) { // a listener must not block
		mu.Lock()
		defer mu.Unlock()
		if !ended {
			replies.Go(func() { _ = chromedp.Run(w.ctx, action) }) // the page may have canceled the request
		}
	}
	chromedp.ListenTarget(w.ctx, func(event any) {
		switch e := event.(type) {
		case *fetch.EventRequestPaused:
			reply(fetch.ContinueRequest(e.RequestID))
		case *fetch.EventAuthRequired:
			reply(fetch.ContinueWithAuth(e.RequestID, answer()))
		}
	})
	w.Do(fetch.Enable().WithHandleAuthRequests(true))
}
