package window

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// Look sets the theme, which is light or dark, and the size of the window.
func (w *Window) Look(theme string, width, height int64) {
	w.t.Helper()
	w.send(emulation.SetDeviceMetricsOverride, emulation.SetDeviceMetricsOverrideParams{Width: width, Height: height, DeviceScaleFactor: 1})
	w.send(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}})
}

// EveryLook shows the current page in both themes, at the width of a phone, a laptop and a desktop. It
// checks that neither the page nor a table overflows horizontally, and that no value is missing. If
// QUORATE_PICTURES names a directory, EveryLook saves a screenshot of each look there.
func (w *Window) EveryLook(name string) {
	w.t.Helper()
	for _, theme := range []string{"dark", "light"} {
		for _, width := range []int64{390, 1024, 1280} {
			w.Look(theme, width, 800)
			w.Until(`getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128 === (%s === "dark")`, theme)
			if dir := os.Getenv("QUORATE_PICTURES"); dir != "" {
				picture := w.Get(chromedp.FullScreenshot(100))
				if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%s-%d.png", name, theme, width)), picture, 0o644); err != nil {
					w.t.Fatal(err)
				}
			}
			w.Until(`[document.documentElement, ...document.querySelectorAll(".table")].every(e => e.scrollWidth <= e.clientWidth)`)
			w.Until(`!/undefined|NaN|\[object /.test(document.body.innerText)`)
		}
	}
}

// Choose sets the value of a search field or a drop-down list, as a user would.
func (w *Window) Choose(selector, value string) {
	w.t.Helper()
	w.Until(`(e => e && (e.value = %s, ["input", "change"].map(name => e.dispatchEvent(new Event(name)))))(document.querySelector(%s))`, value, selector)
}
