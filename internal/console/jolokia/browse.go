package jolokia

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

const (
	maxBrowseRows    = 400      // maximum number of messages that browse returns; ActiveMQ's maxBrowsePageSize
	maxBrowseBytes   = 32 << 20 // approximate limit on the total body size; browse stops after the message that exceeds it
	maxBrowseScanned = 250_000  // maximum messages tested against a selector; this many take almost a second; ActiveMQ tests 400
)

// browse returns the first messages of a queue in ActiveMQ's format.
func (v *view) browse(d message.Destination, selector string, form rowForm) (any, error) {
	rows, err := v.rows(d, master.Question{Most: maxBrowseRows, Selector: selector}, form)
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// A rowForm converts a browsed message.
type rowForm func(*master.Seen) object

func (v *view) rows(d message.Destination, q master.Question, form rowForm) ([]any, error) {
	return v.pages(q, form, func(q master.Question) (master.Page, error) {
		if d.Kind != message.Queue {
			return master.Page{}, nil // a topic has no messages to browse
		}
		return v.b.Browse(v.ctx, d.Name, q)
	})
}

// pages calls browse for successive pages of a query, and collects the messages until a limit is
// reached.
func (v *view) pages(q master.Question, form rowForm, browse func(master.Question) (master.Page, error)) ([]any, error) {
	if err := v.s.May(model.Monitor, "browse"); err != nil {
		return nil, err
	}
	if v.b == nil {
		return nil, v.s.Elsewhere(errSlave)
	}
	rows := []any{}
	err := v.exchange.Browse(func() (memory int, _ error) {
		for size, scanned := 0, 0; ; {
			page, err := browse(q)
			if err != nil {
				return 0, err
			}
			for _, s := range page.Messages {
				s.Message = payload.Preview(s.Message, maxBrowseBytes-size)
				rows = append(rows, form(&s))
				if size, memory = size+len(s.Message.Body), memory+s.Message.Size(); s.Message.Format == message.Map {
					memory += mapTextCopies * len(s.Message.Body)
				}
				if size >= maxBrowseBytes || memory >= 2*maxBrowseBytes {
					return 2 * memory, nil
				}
			}
			q.After = page.Next
			scanned += page.Looked
			if q.Most -= len(page.Messages); page.Next == "" || q.Most <= 0 || q.Selector != "" && scanned >= maxBrowseScanned {
				return 2 * memory, nil // a row has each property twice
			}
		}
	})
	return rows, err
}

// mapTextCopies is the largest size of a ContentMap, relative to its body.
const mapTextCopies = 6

// byID converts messages to a table keyed by message id, which is Jolokia's encoding of
// TabularData.
func byID(rows []any, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	o := object{}
	for _, r := range rows {
		id, _ := r.(object).get("JMSMessageID")
		o = append(o, field{id.(string), r})
	}
	return o, nil
}

// orNull returns nil for the empty string, and s otherwise.
func orNull(s string) any {
	if s == "" {
		return nil
	}
	return s
}

// address formats a destination as ActiveMQ does.
func address(d message.Destination) any {
	if d.IsZero() {
		return nil
	}
	return d.String()
}

// row converts a message to CompositeData.
func row(s *master.Seen) object {
	m := s.Message
	mode := "NON-PERSISTENT"
	if m.Persistent {
		mode = "PERSISTENT"
	}
	o := object{
		{"JMSDestination", address(m.Destination)}, {"JMSMessageID", m.JMSMessageID()}, {"JMSCorrelationID", orNull(m.CorrelationID)},
		{"JMSReplyTo", address(m.ReplyTo)}, {"JMSType", orNull(m.Type)}, {"JMSDeliveryMode", mode},
		{"JMSExpiration", m.Expiration}, {"JMSPriority", int(m.Priority)}, {"JMSRedelivered", s.Redelivered},
		{"JMSTimestamp", time.UnixMilli(m.Timestamp).Format("2006-01-02T15:04:05Z07:00")},
		{"JMSXGroupID", orNull(m.GroupID)}, {"JMSXGroupSeq", m.GroupSeq}, {"JMSXUserID", orNull(m.UserID)},
		{"BrokerPath", "null"}, {"OriginalDestination", address(m.Original)}, {"PropertiesText", propertiesText(m.Properties)},
	}
	for _, t := range propertyTables {
		values := object{}
		for _, p := range payload.Properties(m) {
			if v, ok := t.takes(p.Value); ok {
				values = append(values, field{p.Name, v})
			}
		}
		o = append(o, field{t.name, values})
	}
	return append(o, body(m)...)
}

// propertyTables lists the fields of a row that group the properties by Java type.
var propertyTables = []struct {
	name  string
	takes func(any) (any, bool)
}{
	{"StringProperties", func(v any) (any, bool) { s, ok := v.(string); return s, ok }},
	{"BooleanProperties", func(v any) (any, bool) { b, ok := v.(bool); return b, ok }},
	{"ByteProperties", func(v any) (any, bool) { n, ok := v.(int8); return int(n), ok }},
	{"ShortProperties", func(v any) (any, bool) { n, ok := v.(int16); return int(n), ok }},
	{"IntProperties", func(v any) (any, bool) { n, ok := v.(int32); return n, ok }},
	{"LongProperties", func(v any) (any, bool) { n, ok := v.(int64); return n, ok }},
	{"FloatProperties", func(v any) (any, bool) { f, ok := v.(float32); return float64(f), ok }},
	{"DoubleProperties", func(v any) (any, bool) { f, ok := v.(float64); return f, ok }},
}

// rowType declares the Java types of a message's fields. ActiveMQ's MBeans omit this information,
// but Jolokia's Java client needs it to build CompositeData.
var rowType = func() object {
	items := object{}
	for _, f := range []struct{ kind, names string }{
		{kindText, "JMSDestination JMSMessageID JMSCorrelationID JMSReplyTo JMSType JMSDeliveryMode JMSXGroupID JMSXUserID BrokerPath OriginalDestination PropertiesText Text ContentMap"},
		{boxedLong, "JMSExpiration BodyLength"}, {boxedInt, "JMSPriority JMSXGroupSeq"}, {boxedBool, "JMSRedelivered"}, {"java.util.Date", "JMSTimestamp"},
	} {
		for name := range strings.FieldsSeq(f.names) {
			items = append(items, field{name, f.kind})
		}
	}
	for _, t := range propertyTables {
		kind := "java.lang." + strings.Replace(strings.TrimSuffix(t.name, "Properties"), "Int", "Integer", 1)
		items = append(items, field{t.name, tableType(compositeType(object{{"key", kindText}, {"value", kind}}), "key")})
	}
	items = append(items, field{"BodyPreview", listType("java.lang.Byte")})
	return compositeType(items)
}()

func propertiesText(all []message.Property) string {
	list := make([]string, len(all))
	for i, p := range all {
		list[i] = fmt.Sprintf("%s=%v", p.Name, p.Value)
	}
	return "{" + strings.Join(list, ", ") + "}"
}

// previewBytes is the number of bytes in the BodyPreview of a bytes message.
const previewBytes = 255

func body(m *message.Message) object {
	b := model.Read(m)
	switch b.Kind {
	case "text":
		return object{{"Text", b.Text}}
	case "bytes":
		return object{{"BodyLength", len(b.Raw)}, {"BodyPreview", bytes.Clone(b.Raw[:min(len(b.Raw), previewBytes)])}}
	case "map":
		return object{{"ContentMap", propertiesText(b.Map)}}
	}
	return nil
}
