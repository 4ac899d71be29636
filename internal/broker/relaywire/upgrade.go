package relaywire

// This file has all the code that exists only for a cluster in which some nodes run release 0.4. That
// release tests for abilities that every node now has, and turns features off if a peer does not
// announce them. When a rolling upgrade from 0.4 is no longer supported, delete this file and its test,
// and pass Hello and Join to the function Encode.

// Encode encodes h with the abilities that an edge of 0.4 tests for.
func (h Hello) Encode() []byte {
	return Encode(struct {
		Hello
		Exposes  bool // the master reports exposed connections
		Sessions bool // the master stores the note in the Value of a settlement
		Assigns  bool // the master reports all changes of an Assignment
	}{h, true, true, true})
}

// Encode encodes j with the ability that a master of 0.4 tests for.
func (j Join) Encode() []byte {
	return Encode(struct {
		Join
		SharesBodies bool // the edge accepts an event that refers to the body of its advisory
	}{j, true})
}
