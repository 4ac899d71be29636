package metrics

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/quorate/quorate/internal/cluster/replica"
)

// A page is the response to one scrape. It encodes each metric at once. A registry of client_golang
// would first hold and sort all series, of which a scrape can have several hundred thousand.
type page struct {
	bytes.Buffer
	ctx   context.Context
	label labelSet // the broker label, which every sample has
	err   error    // of the encoder
}

// A sample is the value of one series.
type sample struct {
	labels labelSet // without the broker label
	value  float64
}

// metric writes a gauge or counter, unless it has no samples. The type follows from the name.
func (p *page) metric(name, help string, samples []sample) {
	if len(samples) == 0 {
		return
	}
	kind := dto.MetricType_GAUGE
	switch {
	case strings.HasSuffix(name, "_total"):
		kind = dto.MetricType_COUNTER
	case strings.HasSuffix(name, "_count"): // Prometheus reserves this suffix for histograms
		kind = dto.MetricType_UNTYPED
	}
	series := make([]*dto.Metric, len(samples))
	for i, s := range samples {
		m := &dto.Metric{Label: slices.Concat(p.label, s.labels)}
		switch kind {
		case dto.MetricType_COUNTER:
			m.Counter = &dto.Counter{Value: new(s.value)}
		case dto.MetricType_UNTYPED:
			m.Untyped = &dto.Untyped{Value: new(s.value)}
		default:
			m.Gauge = &dto.Gauge{Value: new(s.value)}
		}
		series[i] = m
	}
	p.encode(name, help, kind, series...)
}

// single writes a metric that has one sample.
func (p *page) single(name, help string, v float64) { p.metric(name, help, []sample{{value: v}}) }

// each writes a metric with one labeled sample for each element of list.
func each[E any](p *page, name, help string, list []E, sampleOf func(*E) (labelSet, float64)) {
	samples := make([]sample, len(list))
	for i := range list {
		samples[i].labels, samples[i].value = sampleOf(&list[i])
	}
	p.metric(name, help, samples)
}

func (p *page) histogram(name, help string, c replica.HistogramCounts) {
	h := &dto.Histogram{SampleCount: new(c.Count), SampleSum: new(c.Sum.Seconds())}
	for i, bound := range replica.HistogramBounds {
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: new(bound.Seconds()), CumulativeCount: new(c.Up[i])})
	}
	p.encode(name, help, dto.MetricType_HISTOGRAM, &dto.Metric{Label: p.label, Histogram: h})
}

func (p *page) encode(name, help string, kind dto.MetricType, series ...*dto.Metric) {
	_, err := expfmt.MetricFamilyToText(&p.Buffer, &dto.MetricFamily{Name: &name, Help: &help, Type: &kind, Metric: series})
	p.err = errors.Join(p.err, err)
}

// A labelSet holds the labels of a series, in the order in which they are written.
type labelSet []*dto.LabelPair

// labels returns the set of alternating label names and values.
func labels(pairs ...string) labelSet {
	var set labelSet
	for pair := range slices.Chunk(pairs, 2) {
		set = append(set, &dto.LabelPair{Name: new(pair[0]), Value: new(validUTF8(pair[1]))})
	}
	return set
}

// validUTF8 replaces each invalid byte with U+FFFD followed by the byte's two hexadecimal digits,
// so that different names never share a series. For the same reason, it doubles any U+FFFD that the
// name already contains.
func validUTF8(s string) string {
	if !strings.ContainsRune(s, utf8.RuneError) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		switch b.WriteRune(r); {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, "%02X", s[0])
		case r == utf8.RuneError:
			b.WriteRune(r)
		}
		s = s[size:]
	}
	return b.String()
}
