package replica

import "testing"

func TestHasGap(t *testing.T) {
	for name, c := range map[string]struct {
		own, other span
		want       bool
	}{
		"same leader":            {span{3, 9, 7, 13}, span{3, 9, 500, 800}, false},
		"forgotten leader":       {span{3, 9, 7, 13}, span{3, 0, 500, 800}, true},
		"forgotten term":         {span{3, 9, 7, 13}, span{4, 8, 500, 800}, true},
		"term without a nonce":   {span{3, 0, 7, 7}, span{3, 9, 7, 800}, false},
		"disjoint and no nonces": {span{3, 0, 7, 13}, span{3, 0, 500, 800}, true},
	} {
		own, other := history{c.own}.append(nil), history{c.other}.append(nil)
		if got := HasGap(nil, own, other); got != c.want || HasGap(nil, own, nil) || HasGap(nil, nil, other) {
			t.Errorf("%s: HasGap = %v, or an empty history has a gap", name, got)
		}
	}
}
