package selector

// maxWork is the work budget for evaluating a selector against one message, measured in bytes
// processed by functions. It amounts to a few hundredths of a second. The limit is needed because
// the evaluating goroutine also serves other consumers.
const maxWork = 4 << 20

// maxString limits the strings that a function reads or builds, in bytes.
const maxString = 16 << 10

// bytesPerRead is the length of a property for which one use costs one unit of work. The use may compare or search all of it.
const bytesPerRead = 64

// An evaluation holds the state of one call to Match.
type evaluation struct {
	get  func(name string) any
	left int // remaining work budget; negative once exceeded

	asActiveMQ bool // see Selector.MayMatch
	overlong   bool // a string was unknown because of maxString
}

// fits reports whether a function may read or build a string of n bytes.
func (e *evaluation) fits(n int) bool {
	e.overlong = e.overlong || n > maxString
	return n <= maxString
}

// spend deducts work from the budget and reports whether the budget was sufficient.
func (e *evaluation) spend(work int) bool {
	if e.left >= 0 {
		e.left -= work
	}
	return e.left >= 0
}
