package window

import (
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
)

// SendToken adds a bearer token to all requests, as a proxy or an extension would.
func (w *Window) SendToken(token string) {
	w.t.Helper()
	w.send(network.SetExtraHTTPHeaders, network.SetExtraHTTPHeadersParams{Headers: network.Headers{"Authorization": "Bearer " + token}})
}

// AcceptCertificates lets the browser open the HTTPS ports of a test, whose authority it does not know.
func (w *Window) AcceptCertificates() {
	w.t.Helper()
	w.send(security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
}

// NewTab opens another page of the same browser, which shares its logins.
func (w *Window) NewTab() *Window {
	ctx, closeTab := chromedp.NewContext(w.ctx)
	w.t.Cleanup(closeTab)
	return &Window{t: w.t, ctx: ctx}
}
