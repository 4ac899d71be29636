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
	reply := func(send func()) { // a listener must not block
		mu.Lock()
		defer mu.Unlock()
		if !ended {
			replies.Go(send)
		}
	}
	err := chromedp.Listen(w.ctx, func(event any) {
		switch e := event.(type) { // a reply fails if the page has canceled the request
		case *fetch.EventRequestPaused:
			reply(func() {
				_, _ = chromedp.Call(w.ctx, fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: e.RequestID})
			})
		case *fetch.EventAuthRequired:
			login := fetch.ContinueWithAuthParams{RequestID: e.RequestID, AuthChallengeResponse: answer()}
			reply(func() { _, _ = chromedp.Call(w.ctx, fetch.ContinueWithAuth, login) })
		}
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.send(fetch.Enable, fetch.EnableParams{HandleAuthRequests: new(true)})
}
