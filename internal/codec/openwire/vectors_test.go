package openwire

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestVectors compares the encoding of every structure with that of ActiveMQ's client, in every
// version and both encodings, and then decodes it.
func TestVectors(t *testing.T) {
	file, err := os.ReadFile("testdata/vectors.txt")
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for line := range strings.Lines(string(file)) {
		var number Type
		var round int
		var encoding string
		if _, err := fmt.Sscan(line, &number, &round, &encoding); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		seen++
		sums := strings.Fields(line)[3:]
		want := ""
		for version := int32(1); version <= Newest; version++ {
			if len(sums) > 0 {
				if sum, ok := strings.CutPrefix(sums[0], fmt.Sprintf("%d:", version)); ok {
					want, sums = sum, sums[1:]
				}
			}
			o := Options{Version: version, StackTrace: true, Tight: encoding == "tight"}
			if err := vector(number, round, o, want); err != nil {
				t.Errorf("%v, round %d, version %d, %s: %v", number, round, version, encoding, err)
				break
			}
		}
	}
	if seen < 50*2*(rounds-1) {
		t.Errorf("only %d lines", seen)
	}
}

func vector(number Type, round int, o Options, want string) error {
	d := sample(number, round)
	e := NewEncoder()
	e.Use(o)
	b, err := e.Append(nil, d)
	if want == "none" {
		if !errors.Is(err, ErrVersion) {
			return fmt.Errorf("got error %v for a type that does not exist in this version, want ErrVersion", err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if got := fmt.Sprintf("%08x", crc32.ChecksumIEEE(b)); got != want {
		return fmt.Errorf("the checksum is %s, ActiveMQ's is %s:\n%x", got, want, b)
	}
	again, err := Decode(b[4:], o, Default())
	if err != nil {
		return fmt.Errorf("%w:\n%x", err, b)
	}
	if o.Version == Newest && !reflect.DeepEqual(d, again) {
		return fmt.Errorf("%+v was read as %+v", d, again)
	}
	c, err := e.Append(nil, again)
	if err != nil || string(b) != string(c) {
		return fmt.Errorf("re-encoding changed the bytes, %v:\n%x\n%x", err, b, c)
	}
	return nil
}
