package relaywire

import (
	"cmp"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/storage/store"
)

// TestReleasedEncodings guards the numbers and the field order that released nodes use.
func TestReleasedEncodings(t *testing.T) {
	origin := Origin{Flags: DeliveryEnd | DeliveryHoldsCredit, Queue: 7, Place: queue.Place{Lane: 1, Seq: 2, Sub: 3}, Delay: 6}
	request := Request{Kind: RequestSuspend, Flags: FlagBarrier, Number: 1, Conn: 2, Line: 3, Sub: 4, Tx: 5, Args: [4]int64{1, -1}, Text: "t", Value: []byte("v"), IDs: []uint64{5, 7}}
	for want, got := range map[string][]byte{
		"0d800201020304050201000001740176020502": request.AppendFields(nil),
		"090807a1644b696e6405":                   (&Answer{Number: 9, Flags: AnswerCommitted, Err: &Error{Kind: 5}}).AppendFields(nil),
		"0102034804050607010203":                 (&Delivery{Origin: origin, Conn: 1, Sub: 2, ID: 3, Count: 4, Size: 5}).AppendFields(nil),
		"0348040701020300":                       (&Claim{Origin: origin, ID: 3, Count: 4}).Append(nil),
		"a2644b696e640a64436f6e6e01":             Encode(Notice{Kind: NoticeExposed, Conn: 1}),
	} {
		if fmt.Sprintf("%x", got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}

// Go's field names are part of the protocol, because CBOR encodes them. A new field is harmless. To rename a
// field, give it a tag with the name that is listed here.
func TestReleasedFieldNames(t *testing.T) {
	released, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	current := map[string]bool{}
	for _, v := range []any{
		Hello{}, Join{}, SavedConn{}, Notice{}, Error{}, wireEvent{}, ConnEnd{}, Subscribed{}, BranchNumbers{}, TempRequest{},
		RetainedTopics{}, RetainedRequest{}, RetainedPage{}, store.Subscription{}, store.Branch{}, session.Change{},
	} {
		addFields(current, reflect.TypeOf(v))
	}
	for line := range strings.Lines(string(released)) {
		fields := strings.Fields(line)
		for _, name := range fields[1:] {
			if !current[fields[0]+"."+name] {
				t.Errorf("%s no longer has the field %s", fields[0], name)
			}
		}
	}
}

// addFields adds the encoded fields of a type, and of the types within it, as "Type.name".
func addFields(all map[string]bool, typ reflect.Type) {
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		addFields(all, typ.Elem())
	case reflect.Struct:
		owner, _, _ := strings.Cut(typ.String(), "[")
		for f := range typ.Fields() {
			tag, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
			if key := owner + "." + cmp.Or(tag, f.Name); f.IsExported() && !all[key] {
				all[key] = true
				addFields(all, f.Type)
			}
		}
	}
}
