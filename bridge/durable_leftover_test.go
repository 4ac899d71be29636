package bridge

import "testing"

// The client id of a bridge to the broker dc_east has the same suffix as that of a bridge to the
// broker east. The bridge to east must not drain the durable subscriptions that belong to dc_east.
func TestBrokerNameEndsWithAnother(t *testing.T) {
	terms := &Terms{Name: "NC"}
	east, other := &Bridge{terms: terms}, &Bridge{terms: terms}
	east.mu.state.Broker = "east"
	r := &registry{bridges: []*Bridge{east, other}}
	l := leftover{client: "NC_dc_east_inbound_hub", far: "east", connector: "NC_dc"}
	for name, want := range map[string][2]bool{"": {false, false}, "dc_east": {true, true}, "west": {false, true}} {
		other.mu.state.Broker = name
		if owned, known := r.owner(l, []string{"NC"}); [2]bool{owned, known} != want {
			t.Errorf("the second bridge leads to %q: owned %v, known %v, want %v", name, owned, known, want)
		}
	}
}
