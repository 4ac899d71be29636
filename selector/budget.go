package selector

// maxWork is what a selector may cost for one message, in bytes that functions go
// through: some hundredths of a second. It is evaluated on a goroutine that serves
// other consumers, too.
const maxWork = 4 << 20

// An evaluation is one Match.
type evaluation struct {
	get  func(name string) any
	left int // work, negative when there was not enough
}

// afford takes work from what is left, and reports whether there was enough of it.
func (e *evaluation) afford(work int) bool {
	if e.left >= 0 {
		e.left -= work
	}
	return e.left >= 0
}
