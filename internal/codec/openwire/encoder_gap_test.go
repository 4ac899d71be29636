package openwire

import (
	"bytes"
	"slices"
	"testing"
)

func TestAppendAroundEqualsAppend(t *testing.T) {
	for _, o := range []Options{{Version: 12}, {Version: 12, Tight: true}, {Version: 1, SizePrefixDisabled: true}} {
		whole, around, content := NewEncoder(), NewEncoder(), []byte("content")
		whole.Use(o)
		around.Use(o)
		for _, at := range []int{0, 4} {
			m := &Message{Kind: TypeBytesMessage, Content: content, Properties: []byte("after")}
			want, _ := whole.Append([]byte("before"), &MessageDispatch{Message: m})
			m.Content = content[:at]
			head, tail, err := around.AppendAround([]byte("before"), &MessageDispatch{Message: m}, len(content)-at)
			if got := slices.Concat(head, content[at:], tail); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%+v: got %x, %v, want %x", o, got, err, want)
			}
		}
	}
}
