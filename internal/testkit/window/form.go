package window

// Submit fills in a field of a dialog and presses its action, which may leave the dialog open.
func (w *Window) Submit(field, text string) {
	w.t.Helper()
	w.Choose("dialog [name="+field+"]", text)
	w.Click("dialog button[value=yes]:enabled")
}

// Problem waits until an error with text stands beside a field.
func (w *Window) Problem(field, text string) {
	w.t.Helper()
	w.See(".field:has([name="+field+"]) .problem", text)
}

// Consent ticks the checkbox with which a form asks about a doubtful value, and confirms the form.
func (w *Window) Consent() {
	w.t.Helper()
	w.Click("dialog .consent input")
	w.Confirm()
}

// Report waits for a dialog that only reports, and closes it.
func (w *Window) Report(text string) {
	w.t.Helper()
	w.See("dialog:not(:has(fieldset))", text)
	w.Confirm()
}
