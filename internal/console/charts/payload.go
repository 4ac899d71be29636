package charts

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	// payloadFormat changes if the ranges or the meaning of a field change. A node ignores other
	// formats, and the metrics that it does not know.
	payloadFormat   = 1
	maxPayloadBytes = 1 << 20
	maxValue        = 1e30 // keeps the arithmetic on values finite
)

// A payload is the JSON document that nodes exchange. It has either one sample or a whole table.
type payload struct {
	Format int `json:"format"`

	At     int64   `json:"at,omitempty"` // seconds since 1970
	Values []value `json:"values,omitempty"`

	Slots   []uint32          `json:"slots,omitempty"`
	Samples []byte            `json:"samples,omitempty"`
	Columns map[string][]byte `json:"columns,omitempty"` // little-endian float32, because JSON has no NaN
}

// encode returns nil if JSON cannot represent the payload.
func encode(p *payload) []byte {
	p.Format = payloadFormat
	data, err := json.Marshal(p)
	if err != nil {
		return nil
	}
	return data
}

// Greeting returns this node's copy of the cluster-wide series, for Receive on another node.
func (h *History) Greeting() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := &h.mu.cluster
	p := payload{Slots: t.slots[:], Samples: t.samples[:], Columns: map[string][]byte{}}
	for _, c := range t.columns {
		data := make([]byte, 0, 4*positions)
		for _, v := range c.points {
			data = binary.LittleEndian.AppendUint32(data, math.Float32bits(v))
		}
		p.Columns[c.key] = data
	}
	return encode(&p)
}

// Receive adds the result of Sample or Greeting on another node to this node's copy.
func (h *History) Receive(data []byte) error {
	if len(data) > maxPayloadBytes {
		return fmt.Errorf("the history has %d bytes, and the limit is %d", len(data), maxPayloadBytes)
	}
	var p payload
	err := json.Unmarshal(data, &p)
	switch {
	case p.Format > payloadFormat:
		return nil
	case err != nil:
		return fmt.Errorf("decode the history: %w", err)
	case len(p.Values) > maxColumns || len(p.Columns) > maxColumns:
		return fmt.Errorf("the history has more than %d series", maxColumns)
	}
	if p.Slots != nil {
		return h.receiveTable(&p)
	}
	if len(p.Values) == 0 {
		return nil
	}
	if i := slices.IndexFunc(p.Values, func(v value) bool { return !valid(v.Value) }); i >= 0 {
		return fmt.Errorf("the history has the value %g for %.100q: want 0 to %g", p.Values[i].Value, p.Values[i].Key, maxValue)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.cluster.record(time.Unix(p.At, 0), p.Values)
	return nil
}

func valid(v float32) bool { return !known(v) || v >= 0 && v <= maxValue }

func (h *History) receiveTable(p *payload) error {
	if len(p.Slots) != positions || len(p.Samples) != positions {
		return fmt.Errorf("the history has %d times and %d sample counts: want %d of each", len(p.Slots), len(p.Samples), positions)
	}
	other := &table{slots: [positions]uint32(p.Slots), samples: [positions]uint8(p.Samples)}
	for key, data := range p.Columns {
		if len(data) != 4*positions {
			return fmt.Errorf("the series %.100q has %d bytes: want %d", key, len(data), 4*positions)
		}
		c := column{key, metricOf(key), new([positions]float32)}
		for i := range c.points {
			if c.points[i] = math.Float32frombits(binary.LittleEndian.Uint32(data[4*i:])); !valid(c.points[i]) {
				return fmt.Errorf("the series %.100q has the value %g: want 0 to %g", key, c.points[i], maxValue)
			}
		}
		if c.metric != nil {
			other.columns = append(other.columns, c)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.cluster.merge(other)
	return nil
}
