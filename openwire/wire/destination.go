package wire

// A Destination is a queue or a topic. Name may be a comma-separated list of names, and may have
// options after a question mark.
type Destination struct {
	Kind Type // TypeQueue, TypeTopic, TypeTempQueue or TypeTempTopic
	Name string
}

// Type returns the kind of the destination.
func (x *Destination) Type() Type { return x.Kind }

func (x *Destination) fields(c *coder) { c.text(&x.Name) }

func (x *Destination) hash() uint32      { return hash(x.Name, int64(x.Kind), 0) }
func (x *Destination) equal(d Data) bool { return same(x, d) }
