package selector

// maxWork is the work budget for evaluating a selector against one message, measured in bytes
// processed by functions. It amounts to a few hundredths of a second. The limit is needed because
// the evaluating goroutine also serves other consumers.
const maxWork = 4 << 20

// An evaluation holds the state of one call to Match.
type evaluation struct {
	get  func(name string) any
	left int // remaining work budget; negative once exceeded

	asActiveMQ bool // see Selector.MayMatch
	overlong   bool // a string was unknown because of maxText
}

// fits reports whether a function may read or build a string of n bytes.
func (e *evaluation) fits(n int) bool {
	e.overlong = e.overlong || n > maxText
	return n <= maxText
}

// spend deducts work from the budget and reports whether the budget was sufficient.
func (e *evaluation) spend(work int) bool {
	if e.left >= 0 {
		e.left -= work
	}
	return e.left >= 0
}
