package openwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
)

// frame returns a frame that announces size bytes.
func frame(size int, b ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(size)), b...)
}

func read(b []byte, o Options, l Limits) (Data, error) {
	r := NewReader(bytes.NewReader(b))
	r.Use(o)
	r.SetLimits(l)
	return r.Read()
}

func TestRefused(t *testing.T) {
	loose, tight := Options{Version: Newest}, Options{Version: Newest, Tight: true}
	cache := Options{Version: Newest, Cache: true, CacheSize: 200}
	nested := bytes.Repeat([]byte{byte(TypeDataResponse), 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}, 20)
	nulls := append([]byte{byte(TypeDataArrayResponse), 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 100}, make([]byte, 100)...)
	for _, tt := range []struct {
		name string
		in   []byte
		o    Options
		want error
	}{
		{"nothing", nil, loose, io.EOF},
		{"half a size", []byte{0, 0}, loose, io.ErrUnexpectedEOF},
		{"half a frame", frame(5, 1, 2), loose, io.ErrUnexpectedEOF},
		{"size 0", frame(0), loose, ErrMalformed},
		{"a negative size", frame(-1), loose, ErrMalformed},
		{"a size above the limit", frame(32<<10 + 1), loose, ErrTooBig},
		{"null", frame(1, 0), loose, ErrMalformed},
		{"an unknown type", frame(1, 200), loose, ErrMalformed},
		{"a type of a later version", frame(1, byte(TypeBrokerSubscriptionInfo)), Options{Version: 11}, ErrMalformed},
		{"a short command", frame(5, byte(TypeKeepAliveInfo), 0, 0, 0, 0), loose, ErrMalformed},
		{"a long command", frame(7, byte(TypeKeepAliveInfo), 0, 0, 0, 0, 0, 0), loose, ErrMalformed},
		{"wrong magic", frame(14, append([]byte{1}, "ActiveMX\x00\x00\x00\x00\x00"...)...), loose, ErrMalformed},
		{"missing booleans", frame(6, byte(TypeKeepAliveInfo), 0, 0, 0, 0, 0), tight, ErrMalformed},
		{"booleans longer than the frame", frame(4, byte(TypeKeepAliveInfo), 0x80, 0xff, 0xff), tight, ErrMalformed},
		{"a negative length of bytes", frame(11, byte(TypePartialCommand), 0, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0), loose, ErrMalformed},
		{"a slot that was never filled", frame(9, byte(TypeSessionInfo), 0, 0, 0, 0, 0, 0, 0, 7), cache, ErrMalformed},
		{"a slot beyond the cache", frame(10, byte(TypeSessionInfo), 0, 0, 0, 0, 0, 1, 0, 200, 0), cache, ErrMalformed},
		{"a structure of the wrong type", frame(9, byte(TypeSessionInfo), 0, 0, 0, 0, 0, 1, byte(TypeBrokerID), 0), loose, ErrMalformed},
		{"structures 20 deep", frame(len(nested), nested...), loose, ErrMalformed},
		{"many structures", frame(len(nulls), nulls...), loose, ErrTooBig},
	} {
		if d, err := read(tt.in, tt.o, Login()); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, %v, want %v", tt.name, d, err, tt.want)
		}
	}
}

// TestAnnouncedLengthIsNotAllocated checks that a large announced length with little data causes no
// large allocation.
func TestAnnouncedLengthIsNotAllocated(t *testing.T) {
	list := []byte{byte(TypeDataArrayResponse), 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff}
	for name, in := range map[string][]byte{
		"frame": frame(100<<20, 1, 2, 3),
		"bytes": frame(11, byte(TypePartialCommand), 0, 0, 0, 0, 1, 0x7f, 0xff, 0xff, 0xff, 0),
		"list":  frame(len(list), list...),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := read(in, Options{Version: Newest}, Default())
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; err == nil || n > 1<<20 {
			t.Errorf("%s: %d bytes were allocated for %d, %v", name, n, len(in), err)
		}
	}
}

// TestPieces reads each recording, followed by a large frame, one byte at a time.
func TestPieces(t *testing.T) {
	body := bytes.Repeat([]byte("x"), 300<<10)
	for _, rec := range recordings(t) {
		o, stream := rec.agreed(t), rec.stream(0)
		e := NewEncoder()
		e.Use(Options{Version: o.Version, Tight: o.Tight, SizePrefixDisabled: o.SizePrefixDisabled, Cache: o.Cache})
		big, err := e.Append(nil, &Message{Kind: TypeBytesMessage, Content: body, JMSType: "big"})
		if err != nil {
			t.Fatal(err)
		}
		stream = append(stream, big...)
		whole, pieces := NewReader(bytes.NewReader(stream)), NewReader(iotest.OneByteReader(bytes.NewReader(stream)))
		var last Data
		for n := 0; ; n++ {
			a, errA := whole.Read()
			b, errB := pieces.Read()
			if errA != errB || !reflect.DeepEqual(a, b) {
				t.Fatalf("%s: %v, %v in pieces: %v, %v", rec.name, a, errA, b, errB)
			}
			if errA == io.EOF {
				break
			}
			if last = a; n == 0 {
				whole.Use(o)
				pieces.Use(o)
			}
		}
		if m := last.(*Message); m.JMSType != "big" || !bytes.Equal(m.Content, body) {
			t.Errorf("%s: the last message has %d bytes", rec.name, len(m.Content))
		}
	}
}

func TestBufferFollowsTheTraffic(t *testing.T) {
	e := NewEncoder()
	small, _ := e.Append(nil, &KeepAliveInfo{})
	busy := bytes.Repeat(small, 100000)
	r := NewReader(io.MultiReader(bytes.NewReader(busy), iotest.OneByteReader(bytes.NewReader(busy[:10000]))))
	peak := 0
	for {
		if _, err := r.Read(); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		peak = max(peak, len(r.buf))
	}
	if peak != maxBuffer || len(r.buf) != minBuffer {
		t.Errorf("buffer has %d bytes when busy and %d when idle", peak, len(r.buf))
	}
}

func TestOptions(t *testing.T) {
	ours := Options{Version: 12, Tight: true, Cache: true, CacheSize: 1024, StackTrace: true, TCPNoDelay: true, MaxFrameSize: 100 << 20,
		MaxInactivityDuration: 30000, MaxInactivityDurationInitialDelay: 10000, ProviderName: "Quorate", ProviderVersion: "1", PlatformDetails: "Go"}
	info, err := ours.Info()
	if err != nil {
		t.Fatal(err)
	}
	if again, err := info.Options(); again != ours || err != nil {
		t.Errorf("%+v became %+v, %v", ours, again, err)
	}
	theirs := Options{Version: 9, Tight: true, CacheSize: 500, MaxInactivityDuration: 0, Host: "example.org", StackTrace: true}
	want := Options{Version: 9, Tight: true, CacheSize: 500, StackTrace: true, MaxFrameSize: 100 << 20}
	if a, b := Agree(ours, theirs), Agree(theirs, ours); a != want || b != want {
		t.Errorf("agreed on %+v and %+v", a, b)
	}
	for name, m := range map[string][]Property{
		"a text for a boolean":  {{"CacheEnabled", "true"}},
		"a negative cache size": {{"CacheSize", int32(-1)}},
		"too many properties":   make([]Property, 65),
		"a map in a map in a …": {{"a", nest(maxDepth)}},
	} {
		b, err := AppendMap(nil, m)
		if err != nil {
			t.Fatal(err)
		}
		if o, err := (&WireFormatInfo{Version: 1, Properties: b}).Options(); err == nil {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

func nest(depth int) any {
	if depth == 0 {
		return "bottom"
	}
	return []Property{{"a", nest(depth - 1)}}
}

// TestRecordedOptions checks the options that ActiveMQ 5.15.3 offers.
func TestRecordedOptions(t *testing.T) {
	for _, rec := range recordings(t) {
		if rec.name != "default" {
			continue
		}
		d, err := NewReader(bytes.NewReader(rec.stream(1))).Read()
		if err != nil {
			t.Fatal(err)
		}
		o, err := d.(*WireFormatInfo).Options()
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(o.ProviderVersion, "5.15") || o.PlatformDetails == "" {
			t.Errorf("%+v", o)
		}
		o.ProviderVersion, o.PlatformDetails = "", ""
		want := Options{Version: 12, Tight: true, Cache: true, CacheSize: 1024, StackTrace: true, TCPNoDelay: true, MaxFrameSize: 1<<63 - 1,
			MaxInactivityDuration: 30000, MaxInactivityDurationInitialDelay: 10000, ProviderName: "ActiveMQ"}
		if o != want {
			t.Errorf("\n got %+v\nwant %+v", o, want)
		}
		return
	}
	t.Fatal("no recording")
}

// A broker counts only the body and the fields that it keeps.
func TestSmallBodyKeepsNoLargeFrame(t *testing.T) {
	o, e := Options{Version: 12}, NewEncoder()
	e.Use(o)
	long := &BrokerID{Value: strings.Repeat("x", maxBuffer/3)}
	b, err := e.Append(nil, &Message{Kind: TypeBytesMessage, Content: []byte("body"), Cluster: []*BrokerID{long, long, long, long}})
	if err != nil {
		t.Fatal(err)
	}
	r := NewReader(bytes.NewReader(b))
	r.Use(o)
	if err := r.readFrame(); err != nil {
		t.Fatal(err)
	}
	if r.c.objects = 100; r.Size() != len(b)-4 {
		t.Errorf("Size returns %d for a frame of %d bytes", r.Size(), len(b)-4)
	}
	d, err := r.c.command()
	if clear(r.c.in); err != nil || string(d.(*Message).Content) != "body" {
		t.Errorf("the body shares the frame's memory, or the error is %v", err)
	}
}

func TestCachedTextIsLimitedAndCounted(t *testing.T) {
	const size = 30_000
	c := coder{Cache: true, objects: 100}
	d := &Destination{Kind: TypeQueue, Name: strings.Repeat("x", size)}
	for slot := range uint16(2 * maxCacheText / size) {
		c.cacheStore(0, d) // a replaced value no longer counts
		if c.cacheStore(slot, d); (c.readCache[slot] == notKept) != (slot >= maxCacheText/size) {
			t.Fatalf("slot %d has a %v", slot, c.readCache[slot].Type())
		}
	}
	o, e := Options{Version: 12, Cache: true, CacheSize: 1024}, NewEncoder()
	e.Use(o)
	first, _ := e.Append(nil, &MessagePull{Destination: d})
	both, err := e.Append(first, &MessagePull{Destination: d})
	r := NewReader(bytes.NewReader(both))
	r.Use(o)
	for range 2 {
		if _, readErr := r.Read(); err != nil || readErr != nil || len(both) > len(first)+100 || r.Size() < size || r.Size() > size+100 {
			t.Errorf("Size returns %d: %v, %v", r.Size(), err, readErr)
		}
	}
}
